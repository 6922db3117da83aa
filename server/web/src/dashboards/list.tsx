import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, go, useAddress, type Way } from '../address'
import { Page } from '../page'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { begin } from './editbar'
import { Open } from './open'
import { addressOf } from './owner'
import type { Entry, Source } from './model'
import { Versions } from './versions'

const origins: Record<Source, string> = { shipped: 'Built-in', file: 'From file', stored: 'Saved on server' }

const beginNew = (team: string, way: Way): void => begin({ id: `new-${Date.now().toString(36)}`, team, unnamed: true, version: '', dashboard: { title: 'New dashboard' } }, way)

/** Lists the dashboards, filtered by search text and tag. */
export function List(): JSX.Element {
  const session = useSession()
  const p = useAddress().searchParams
  const [all, set] = useState<Entry[] | null>(null)
  const [error, fail] = useState('')
  const [deleted, showDeleted] = useState(false)
  useEffect(() => {
    session.server.ask('dashboards', { all_teams: 'true' }).then(answer => set((answer as { dashboards: Entry[] | null }).dashboards ?? []), (e: unknown) => {
      session.judge(e)
      fail(errorMessage(e))
    })
  }, [session.denied])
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
    {error !== '' && !session.denied && <p class="error" role="alert">{error}</p>}
    {all?.length === 0 && <p>No dashboards yet. Add a graph from <a href={`${base}graph`}>Explore</a>, or drop a YAML or Grafana JSON file here.</p>}
    {all && all.length > 0 && found.length === 0 && <p class="note">No dashboards match the search. <a href={`${base}dashboards`}>Show all {all.length}</a></p>}
    <ul class="dashboards">{found.map(e => <li key={`${e.source} ${e.id} ${e.team ?? ''}`}>
      <div>{e.error === undefined ? <a href={base + addressOf(e, session)}>{e.title}</a> : <b>{e.title || e.id}</b>}
        {(e.tags ?? []).map(t => <a key={t} class="tag" href={base + link('tag', t)}>{t}</a>)}
        <span class="note">{origins[e.source]}{e.team && e.team !== session.team && ` by team ${session.teamName(e.team)}`}{e.shared && ', shared with all teams'}</span></div>
      {e.description && <p class="note">{e.description}</p>}
      {e.error !== undefined && <p class="error">{e.error}</p>}
    </li>)}</ul>
    {session.mayStore && <details onToggle={e => showDeleted(e.currentTarget.open)}><summary>Recently deleted</summary>{deleted && <Versions id="" team={session.team} current="" open={begin} />}</details>}
  </Page>
}
