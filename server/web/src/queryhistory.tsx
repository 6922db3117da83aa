import type { JSX } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'

const key = 'strandline-query-history'
const maxQueries = 100

function load(): string[] {
  try {
    return (JSON.parse(localStorage.getItem(key) ?? '[]') as unknown[]).filter(q => typeof q === 'string')
  } catch { // storage is disabled or corrupt
    return []
  }
}

function store(queries: string[]): void {
  try {
    localStorage.setItem(key, JSON.stringify(queries))
  } catch { /* storage is disabled or full */ }
}

/** Moves a query to the top of this browser's query history. */
export function remember(query: string): void {
  const text = query.trim()
  if (text !== '') store([text, ...load().filter(q => q !== text)].slice(0, maxQueries))
}

/** A searchable list of recent queries, newest first. */
export function QueryHistory({ run, close }: { run: (query: string) => void, close: () => void }): JSX.Element {
  const [search, setSearch] = useState('')
  const field = useRef<HTMLInputElement>(null)
  useLayoutEffect(() => field.current?.focus(), [])
  const all = load()
  const found = all.filter(q => search.toLowerCase().split(/\s+/).every(word => q.toLowerCase().includes(word)))
  return <section class="query-history" aria-label="Query history" onKeyDown={e => e.key === 'Escape' && close()}>
    <input ref={field} type="search" aria-label="Search query history" placeholder="Search query history" value={search}
      onInput={e => setSearch(e.currentTarget.value)} onKeyDown={e => e.key === 'Enter' && found[0] !== undefined && run(found[0])} />
    {found.length === 0 ? <p class="note">{all.length === 0 ? 'Queries that you run in this browser appear here.' : 'No matching queries.'}</p>
    : <ul>{found.map(q => <li key={q}><button class="quiet" onClick={() => run(q)}><code>{q}</code></button></li>)}</ul>}
    {all.length > 0 && <button class="quiet danger" onClick={() => {
      store([])
      close()
    }}>Clear history</button>}
  </section>
}
