import type { JSX } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { queryPlaceholder, type Draft, type EditorProps } from './editorprops'
import { useLazy } from './lazy'

const loadCodeMirror = async () => (await import('./codemirror')).CodeMirror

function draftOf(field: HTMLTextAreaElement): Draft {
  const { value, selectionStart: start, selectionEnd: end } = field
  const [anchor, head] = field.selectionDirection === 'backward' ? [end, start] : [start, end]
  return { text: value, anchor, head, focused: document.activeElement === field }
}

/**
 * An editor for one query. CodeMirror is more than half of the UI's code, so a plain text field accepts input until it has
 * loaded, and remains if it fails to load.
 */
export function Editor(props: EditorProps): JSX.Element {
  const { label, text, focus, runOnBlur, run } = props
  const field = useRef<HTMLTextAreaElement>(null)
  const draft = useRef<Draft | null>(null)
  const submitted = useRef<string | null>(null)
  const [composing, setComposing] = useState(false) // replacing the field would cancel the input method's composition
  const { loaded: CodeMirror } = useLazy(loadCodeMirror)
  useLayoutEffect(() => {
    if (field.current && text !== submitted.current) field.current.value = submitted.current = text
  }, [text])
  useLayoutEffect(() => {
    if (!focus) return
    field.current?.focus()
    field.current?.select()
  }, [])

  if (CodeMirror && !composing && field.current) draft.current = draftOf(field.current)
  if (CodeMirror && draft.current) return <CodeMirror {...props} draft={draft.current} />

  const submit = (value: string): void => run(submitted.current = value, false)
  const onKey = (e: KeyboardEvent & { currentTarget: HTMLTextAreaElement }): void => {
    if (e.key !== 'Enter' || e.shiftKey || e.isComposing) return
    e.preventDefault()
    submit(e.currentTarget.value)
  }
  return <div class="editor"><textarea ref={field} rows={1} aria-label={`Query ${label}`} placeholder={queryPlaceholder} spellcheck={false} autocapitalize="off"
    onInput={e => props.edit?.(e.currentTarget.value)} onKeyDown={onKey} onCompositionStart={() => setComposing(true)} onCompositionEnd={() => setComposing(false)}
    onBlur={e => runOnBlur && !draft.current && e.currentTarget.value !== submitted.current && submit(e.currentTarget.value)} /></div>
}
