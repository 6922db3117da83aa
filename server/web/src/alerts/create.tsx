import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { useSession } from '../session'
import { readDraft } from '../unsaved'
import type { RuleEditor } from './ruleeditor'
import { ruleKey } from './ruleform'

/** The button that turns a query in Explore into an alerting rule. The rule editor is loaded on demand. */
export function CreateAlert({ queries }: { queries: string[] }): JSX.Element {
  const session = useSession()
  const [open, set] = useState<{ Editor?: typeof RuleEditor, error?: string }>({})
  const button = useRef<HTMLButtonElement>(null)
  const written = queries.filter(q => q.trim() !== '')
  const close = (): void => {
    set({})
    button.current?.focus()
  }
  const toggle = (): void => {
    if (open.Editor) close()
    else import('./ruleeditor').then(m => set({ Editor: m.RuleEditor }), () => set({ error: 'Failed to load the rule editor. Reload the page.' }))
  }
  return <>
    <button ref={button} class="quiet" aria-expanded={open.Editor !== undefined} title="Create alert from this query" onClick={toggle}>
      Create alert{!open.Editor && readDraft(ruleKey(session, written[0] ?? '')) !== null && ' (unsaved draft)'}
    </button>
    {open.error && <span class="error" role="alert">{open.error}</span>}
    {open.Editor && <open.Editor queries={written} done={close} />}
  </>
}
