import { useEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { duration } from '../format'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { View } from '../view'
import { add, draftOf, idOf, type Draft } from './drafts'
import { begin } from './editbar'
import type { Entry, Panel, Read } from './model'

export interface SaveProps { view: View, done: () => void }

/** The panel that shows what Explore does. */
function panelOf(view: View, title: string): Panel {
  const limits = view.limits.filter(v => v !== null).sort((a, b) => a - b)
  return {
    title, type: view.show === 'values' ? 'table' : view.show, queries: view.queries.filter(q => q.trim() !== '').map(expr => ({ expr })),
    ...limits.length > 0 ? { thresholds: limits.map(value => ({ value, color: 'red' })) } : {},
  }
}

/** Prompts for a panel title and a dashboard, then opens that dashboard with the new panel as an unsaved change. */
export function SaveForm({ view, done }: SaveProps): JSX.Element {
  const session = useSession()
  const [all, set] = useState<Entry[]>([])
  const [into, choose] = useState('')
  const [title, name] = useState(view.queries.find(q => q.trim() !== '') ?? '')
  const [error, fail] = useState('')
  const first = useRef<HTMLInputElement>(null)
  useEffect(() => {
    first.current?.select()
    session.server.ask('dashboards').then(r => set((r as { dashboards: Entry[] }).dashboards.filter(e => e.source !== 'file' && e.error === undefined)), (e: unknown) => fail(errorMessage(e)))
  }, [])
  const submit = async (): Promise<void> => {
    let draft: Draft = { id: `${idOf(title)}-${Date.now().toString(36)}`, team: session.team, version: '', dashboard: { title, ...view.from ? { from: view.from.text } : { range: duration(view.range) } } }
    if (into !== '') {
      const { id, source, version, dashboard } = await session.server.ask(`dashboards/${encodeURIComponent(into)}`) as Read
      draft = draftOf(into, session.team) ?? { id, team: session.team, version: source === 'stored' ? version : '', dashboard }
    }
    add(draft.dashboard, panelOf(view, title))
    begin(draft)
  }
  return <form class="subscribe" aria-label="Add to dashboard" style={{ flex: '1 0 100%', order: 1 }} onKeyDown={e => e.key === 'Escape' && done()} onSubmit={e => {
    e.preventDefault()
    submit().catch((x: unknown) => fail(errorMessage(x)))
  }}>
    <label>Panel title <input ref={first} size={32} required value={title} onInput={e => name(e.currentTarget.value)} /></label>
    <label>Dashboard <select value={into} onChange={e => choose(e.currentTarget.value)}>
      <option value="">New dashboard</option>
      {all.map(e => <option key={e.id} value={e.id}>{e.title}</option>)}
    </select></label>
    <button>Add</button> <button type="button" class="quiet" onClick={done}>Cancel</button>
    {error !== '' && <p class="error long" role="alert">{error}</p>}
  </form>
}
