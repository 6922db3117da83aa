import type { JSX } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { ActionButton, useAction } from './action'
import { plural } from './format'
import { browserData } from './userdata'

const key = 'query history'
const maxQueries = 100

const load = (): string[] => browserData.read(key) as string[] | null ?? []

/** Moves a query to the top of the user's query history in this browser. */
export function remember(query: string): void {
  const text = query.trim()
  if (text !== '') browserData.write(key, [text, ...load().filter(q => q !== text)].slice(0, maxQueries))
}

/** A searchable list of recent queries, newest first. */
export function QueryHistory({ run, close }: { run: (query: string) => void, close: () => void }): JSX.Element {
  const action = useAction()
  const [search, setSearch] = useState('')
  const field = useRef<HTMLInputElement>(null)
  useLayoutEffect(() => field.current?.focus(), [])
  const clear = (): void => {
    browserData.write(key, null)
    close()
  }

  const all = load()
  const found = all.filter(q => search.toLowerCase().split(/\s+/).every(word => q.toLowerCase().includes(word)))
  return <section class="query-history" aria-label="Query history" onKeyDown={e => e.key === 'Escape' && close()}>
    <input ref={field} type="search" aria-label="Search query history" placeholder="Search query history" value={search}
      onInput={e => setSearch(e.currentTarget.value)} onKeyDown={e => e.key === 'Enter' && found[0] !== undefined && run(found[0])} />
    {found.length === 0 ? <p class="note">{all.length === 0 ? 'Queries that you run in this browser appear here.' : 'No matching queries.'}</p>
    : <ul>{found.map(q => <li key={q}><button class="quiet" onClick={() => run(q)}><code>{q}</code></button></li>)}</ul>}
    {all.length > 0 && <ActionButton action={action} work={clear} class="quiet danger" confirm={`Delete ${plural(all.length, 'query', 'queries')} from the history? This cannot be undone.`}>Clear history</ActionButton>}
  </section>
}
