import { acceptCompletion, autocompletion, closeBrackets, closeBracketsKeymap, closeCompletion, completionKeymap, completionStatus, currentCompletions, selectedCompletion, type CompletionContext } from '@codemirror/autocomplete'
import { defaultKeymap, history, historyKeymap, insertNewline } from '@codemirror/commands'
import { bracketMatching, syntaxHighlighting } from '@codemirror/language'
import { setDiagnostics } from '@codemirror/lint'
import { EditorState, Prec } from '@codemirror/state'
import { EditorView, keymap, placeholder } from '@codemirror/view'
import { classHighlighter } from '@lezer/highlight'
import { LanguageType, promQLLanguage } from '@prometheus-io/codemirror-promql/dist/esm/promql'
import { useContext, useEffect, useLayoutEffect, useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import { Completer } from './complete'
import { queryPlaceholder, VariableNames, type Draft, type EditorProps } from './editorprops'
import { dialect, parser } from './promql'
import { useSession } from './session'

const pause = 250 // ms from an edit that parses until the query runs

/** The nonce that the server gave this page for its styles. */
const nonce = document.querySelector<HTMLMetaElement>('meta[name=styles]')?.nonce ?? ''

/** Reports whether the query is syntactically complete once its duration variables are replaced. */
function parses(state: EditorState): boolean {
  let good = true
  parser.parse(state.doc.toString().replace(/\$(?:__(?:interval|rate_interval|range)\b|\{__(?:interval|rate_interval|range)\})/g, '1m')).iterate({ enter: n => { if (n.type.isError) good = false } })
  return good
}

/** Reports whether a suggestion is already typed in full, so that accepting it would change nothing. */
function typedInFull(state: EditorState, label = selectedCompletion(state)?.label): boolean {
  const { head } = state.selection.main
  return label !== undefined && /\$?[\w:]*$/.exec(state.sliceDoc(Math.max(0, head - label.length - 1), head))?.[0] === label
}

/** Reports whether the word at the cursor is only the beginning of what is being suggested. */
const isCompleting = (state: EditorState): boolean => completionStatus(state) !== null && !currentCompletions(state).some(c => typedInFull(state, c.label))

/** Replaces the selection with a typed letter. Chromium would add an inline style, which the Content Security Policy forbids. */
function typeOverSelection(e: InputEvent, view: EditorView): boolean {
  if (e.inputType !== 'insertText' || e.data === null || !/^\w+$/.test(e.data) || view.state.selection.main.empty) return false
  view.dispatch(view.state.replaceSelection(e.data), { userEvent: 'input.type' })
  return true
}

/** The PromQL editor. Enter runs the query, and so does a pause after an edit that parses. */
export function CodeMirror(props: EditorProps & { draft: Draft }): JSX.Element {
  const { server } = useSession()
  const place = useRef<HTMLDivElement>(null)
  const editor = useRef<EditorView | null>(null)
  const now = useRef(props)
  now.current = props
  const variables = useRef<readonly string[]>([])
  variables.current = useContext(VariableNames)
  // The text that the parent last received or set. Its updates lag behind typing, and must not undo newer edits.
  const known = useRef(props.text)

  useLayoutEffect(() => { // in the task that removes the plain text field, so that no keystroke is lost
    const { draft } = props
    let timer = 0
    const submit = (view: EditorView, typing: boolean): boolean => {
      clearTimeout(timer)
      known.current = view.state.doc.toString()
      now.current.run(known.current, typing)
      return true
    }
    const run = (view: EditorView): boolean => {
      closeCompletion(view)
      return submit(view, false)
    }
    const runAfterPause = (): void => {
      clearTimeout(timer)
      timer = setTimeout(() => {
        const isEdited = view.state.doc.toString() !== known.current
        if (isEdited && !isCompleting(view.state) && parses(view.state)) submit(view, true)
      }, pause)
    }
    // PromQLExtension would add its linter and its HTTP client to the bundle.
    const language = promQLLanguage(LanguageType.PromQL).configure(dialect)
    const completer = new Completer(server, () => now.current.span(), () => variables.current)
    const view = new EditorView({
      parent: place.current ?? document.body,
      doc: draft.text,
      selection: { anchor: draft.anchor, head: draft.head },
      extensions: [
        EditorView.cspNonce.of(nonce),
        EditorView.contentAttributes.of({ 'aria-label': `Query ${now.current.label}` }),
        EditorView.lineWrapping,
        history(), bracketMatching(), closeBrackets(), syntaxHighlighting(classHighlighter),
        placeholder(queryPlaceholder),
        Prec.highest(keymap.of([{ key: 'Enter', run: v => typedInFull(v.state) && run(v) }])),
        autocompletion({ icons: false, maxRenderedOptions: 50 }),
        language, language.data.of({ autocomplete: (context: CompletionContext) => completer.promQL(context) }),
        Prec.high(keymap.of([{ key: 'Tab', run: acceptCompletion }])),
        EditorView.domEventHandlers({ beforeinput: typeOverSelection, blur: (_, v) => {
          if (now.current.runOnBlur && v.state.doc.toString() !== known.current) submit(v, false)
        } }),
        keymap.of([...completionKeymap, { key: 'Enter', run }, { key: 'Mod-Enter', run }, { key: 'Shift-Enter', run: insertNewline }, ...closeBracketsKeymap, ...historyKeymap, ...defaultKeymap]),
        EditorView.updateListener.of(u => {
          if (u.docChanged) now.current.edit?.(u.state.doc.toString())
          // Suggestions can arrive or close long after the edit.
          if (u.docChanged || completionStatus(u.state) !== completionStatus(u.startState)) runAfterPause()
        }),
      ],
    })
    editor.current = view
    if (draft.focused) view.focus()
    if (draft.text !== known.current) runAfterPause()
    return () => {
      clearTimeout(timer)
      view.destroy()
    }
  }, [])

  useEffect(() => {
    const view = editor.current
    if (!view || props.text === known.current) return
    known.current = props.text
    view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: props.text } })
  }, [props.text])

  useEffect(() => {
    const view = editor.current
    if (!view) return
    // The server says where: "1:5: parse error: ...".
    const [, line, column] = /^(?:.*?\s)?(\d+):(\d+): /.exec(props.error) ?? []
    const size = view.state.doc.length
    let from = -1
    if (line && Number(line) >= 1 && Number(line) <= view.state.doc.lines) from = Math.min(view.state.doc.line(Number(line)).from + Number(column) - 1, Math.max(0, size - 1))
    view.dispatch(setDiagnostics(view.state, from < 0 || size === 0 ? [] : [{ from, to: Math.min(from + 1, size), severity: 'error', message: props.error }]))
  }, [props.error])

  return <div class="editor" ref={place} />
}
