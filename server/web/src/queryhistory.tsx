import type { JSX } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { useSession, type Session } from './session'
import { historyKey } from './userdata'

const maxQueries = 100

function load(session: Session): string[] {
  try {
    return (JSON.parse(localStorage.getItem(historyKey(session.user)) ?? '[]') as unknown[]).filter(q => typeof q === 'string')
  } catch { // storage is disabled or corrupt
    return []
  }
}

function store(session: Session, queries: string[]): void {
  try {
    localStorage.setItem(historyKey(session.user), JSON.stringify(queries))
  } catch { /* storage is disabled or full */ }
}

/** Moves a query to the top of the user's query history in this browser. */
export function remember(session: Session, query: string): void {
  const text = query.trim()
  if (text !== '') store(session, [text, ...load(session).filter(q => q !== text)].slice(0, maxQueries))
}

/** A searchable list of recent queries, newest first. */
export function QueryHistory({ run, close }: { run: (query: string) => void, close: () => void }): JSX.Element {
  const session = useSession()
  const [search, setSearch] = useState('')
  const field = useRef<HTMLInputElement>(null)
  useLayoutEffect(() => field.current?.focus(), [])
  const all = load(session)
  const found = all.filter(q => search.toLowerCase().split(/\s+/).every(word => q.toLowerCase().includes(word)))
  return <section class="query-history" aria-label="Query history" onKeyDown={e => e.key === 'Escape' && close()}>
    <input ref={field} type="search" aria-label="Search query history" placeholder="Search query history" value={search}
      onInput={e => setSearch(e.currentTarget.value)} onKeyDown={e => e.key === 'Enter' && found[0] !== undefined && run(found[0])} />
    {found.length === 0 ? <p class="note">{all.length === 0 ? 'Queries that you run in this browser appear here.' : 'No matching queries.'}</p>
    : <ul>{found.map(q => <li key={q}><button class="quiet" onClick={() => run(q)}><code>{q}</code></button></li>)}</ul>}
    {all.length > 0 && <button class="quiet danger" onClick={() => {
      store(session, [])
      close()
    }}>Clear history</button>}
  </section>
}
