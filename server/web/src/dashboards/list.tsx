import { useLayoutEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, go, useAddress, type Way } from '../address'
import { Page } from '../page'
import { PollStatus, usePolled } from '../polled'
import { useSession } from '../session'
import { begin, draftAddress } from './begin'
import { newId, unsavedDrafts } from './drafts'
import { Open } from './open'
import { addressOf } from './owner'
import type { Entry, Source } from './model'
import { Versions } from './versions'

const origins: Record<Source, string> = { shipped: 'Built-in', file: 'From file', stored: 'Saved on server' }

const beginNew = (team: string, way: Way): void =>
  begin({ id: newId('new'), team, unnamed: true, untouched: true, version: '', dashboard: { title: 'New dashboard' } }, team, way)

/** Links to the dashboards with unsaved changes in this tab. A new one is in no other list. */
function Unsaved(): JSX.Element | null {
  const session = useSession()
  const drafts = unsavedDrafts()
  if (drafts.length === 0) return null
  return <p class="note unsaved">Unsaved changes in this tab: {drafts.map(({ id, draft }) =>
    <a key={`${id} ${draft.team}`} href={base + draftAddress(id, draft.team, session.team)}>{draft.dashboard.title}</a>)}</p>
}

/** Lists the dashboards, filtered by search text and tag. */
export function List(): JSX.Element {
  const session = useSession()
  const p = useAddress().searchParams
  const list = usePolled<{ dashboards: Entry[] }>('dashboards', { all_teams: 'true' }, 0)
  const all = list.data?.dashboards
  const [deleted, showDeleted] = useState(false)
  useLayoutEffect(() => {
    document.title = 'Dashboards – Strandline'
  }, [])
  const startsNew = p.has('new') && session.mayStore
  useLayoutEffect(() => {
    if (startsNew) beginNew(session.team, 'replace')
  }, [startsNew])

  const words = p.get('search') ?? ''
  const tag = p.get('tag') ?? ''
  const link = (name: string, value: string): string => {
    const next = new URLSearchParams(p)
    if (value === '') next.delete(name)
    else next.set(name, value)
    return `dashboards${next.size > 0 ? `?${next.toString()}` : ''}`
  }
  const matches = (e: Entry): boolean => (tag === '' || (e.tags ?? []).includes(tag)) &&
    words.toLowerCase().split(/\s+/).every(w => [e.title, e.id, e.team ?? '', e.description ?? '', ...e.tags ?? []].some(text => text.toLowerCase().includes(w)))
  const found = (all ?? []).filter(matches).sort((a, b) => a.title.localeCompare(b.title))
  return <Page>
    <div class="title">
      <h1>Dashboards</h1>
      {all && all.length > 0 && <input type="search" aria-label="Search dashboards" placeholder="Search" value={words} onInput={e => go(link('search', e.currentTarget.value), 'typing')} />}
      {session.may('read') && <Open />}
      {session.mayStore && <button onClick={() => beginNew(session.team, 'push')}>New dashboard</button>}
      {tag !== '' && <a class="tag" href={base + link('tag', '')} title="Clear the tag filter">{tag} ×</a>}
    </div>
    <PollStatus on={list} />
    <Unsaved />
    {all?.length === 0 && <p>No dashboards yet. Add a graph from <a href={`${base}graph`}>Explore</a>, or drop a YAML or Grafana JSON file here.</p>}
    {all && all.length > 0 && found.length === 0 && <p class="note">No dashboards match the search. <a href={`${base}dashboards`}>Show all {all.length}</a></p>}
    <ul class="dashboards">{found.map(e => <li key={`${e.source} ${e.id} ${e.team ?? ''}`}>
      <div>{e.error === undefined ? <a href={base + addressOf(e, session)}>{e.title}</a> : <b>{e.title || e.id}</b>}
        {(e.tags ?? []).map(t => <a key={t} class="tag" href={base + link('tag', t)}>{t}</a>)}
        <span class="note">{origins[e.source]}{e.team && e.team !== session.team && ` by team ${session.teamName(e.team)}`}{e.shared && ', shared with all teams'}</span></div>
      {e.description && <p class="note">{e.description}</p>}
      {e.error !== undefined && <p class="error">{e.error}</p>}
    </li>)}</ul>
    {session.mayStore && <details onToggle={e => showDeleted(e.currentTarget.open)}><summary>Recently deleted</summary>{deleted && <Versions id="" team={session.team} current="" open={draft => begin(draft, session.team)} />}</details>}
  </Page>
}
