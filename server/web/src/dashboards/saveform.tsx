import { useEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { ActionButton, ActionStatus, submitTo, useAction } from '../action'
import { go } from '../address'
import { duration } from '../format'
import { PollStatus, usePolled } from '../polled'
import { useSession } from '../session'
import type { View } from '../view'
import { draftAddress } from './begin'
import { add, draftOf, edited, keep, newId, type Draft } from './drafts'
import { letterOf, type Entry, type Override, type Panel, type Read } from './model'

export interface SaveProps { view: View, done: () => void }

/** Returns a panel with the queries and the settings of a view of Explore. */
function panelOf(view: View, title: string): Panel {
  const limits = view.limits.filter(v => v !== null).sort((a, b) => a - b)
  const queries = view.queries.map((expr, i) => ({ expr, hasOwnAxis: view.ownAxes[i] })).filter(q => q.expr.trim() !== '')
  const overrides = queries.flatMap((q, i): Override[] => q.hasOwnAxis ? [{ query: letterOf(i), axis: 'right' }] : [])

  return {
    title, type: view.show === 'values' ? 'table' : view.show, queries: queries.map(({ expr }) => ({ expr })),
    ...limits.length > 0 && { thresholds: limits.map(value => ({ value, color: 'red' })) },
    ...view.show === 'graph' && overrides.length > 0 && { overrides },
    ...view.step !== null && { minStep: duration(view.step) },
  }
}

/** Prompts for a panel title and a dashboard, then opens that dashboard with the new panel as an unsaved change. */
export function SaveForm({ view, done }: SaveProps): JSX.Element {
  const session = useSession()
  const list = usePolled<{ dashboards: Entry[] }>('dashboards', {}, 0)
  const all = list.data?.dashboards.filter(e => e.source !== 'file' && e.error === undefined) ?? []
  const [into, choose] = useState('')
  const [title, name] = useState(view.queries.find(q => q.trim() !== '') ?? '')
  const action = useAction()
  const first = useRef<HTMLInputElement>(null)
  useEffect(() => first.current?.select(), [])

  const { team } = session
  const target = async (): Promise<Draft> => {
    if (into === '') return { id: newId(title), team, version: '', dashboard: { title, ...view.from ? { from: view.from.text } : { range: duration(view.range) } } }
    const { id, source, version, dashboard } = await session.server.ask(`dashboards/${encodeURIComponent(into)}`) as Read
    const draft = draftOf(into, team)
    return draft && !draft.untouched ? draft : { id, team, version: source === 'stored' ? version : '', dashboard }
  }
  const submit = async (): Promise<void> => {
    let reveal = ''
    const draft = edited(await target(), d => reveal = add(d.dashboard, panelOf(view, title)))
    const id = into || draft.id
    keep(id, team, draft)
    go(draftAddress(id, team, team, { reveal }))
  }

  return <form class="subscribe" aria-label="Add to dashboard" style={{ flex: '1 0 100%', order: 1 }} onKeyDown={e => e.key === 'Escape' && done()} onSubmit={submitTo(action, submit)}>
    <label>Panel title <input ref={first} size={32} required value={title} onInput={e => name(e.currentTarget.value)} /></label>
    <label>Dashboard <select value={into} onChange={e => choose(e.currentTarget.value)}>
      <option value="">New dashboard</option>
      {all.map(e => <option key={e.id} value={e.id}>{e.title}</option>)}
    </select></label>
    <ActionButton action={action}>Add</ActionButton> <button type="button" class="quiet" onClick={done}>Cancel</button>
    <PollStatus on={list} />
    <ActionStatus of={action} />
  </form>
}
