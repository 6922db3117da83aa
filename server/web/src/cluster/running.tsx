import type { JSX } from 'preact'
import { ActionButton, ActionStatus, useAction } from '../action'
import { duration, short } from '../format'
import { Expression, ago } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { useSession } from '../session'

interface Active { id: string, query: string, kind: string, client: string, since: string, seconds: number, state: string, start: string, end: string }
interface Top { query: string, kind: string, count: number, seconds: number, series: number, samples: number }

const maxQuoted = 200 // characters of a query in a confirmation
const minDuration = 0.5 // seconds; shorter queries would only flicker

/** Lists the running and queued queries of this server, and lets an admin cancel them. */
export function ActiveQueries(): JSX.Element {
  const session = useSession()
  const polled = usePolled<{ queries: Active[] }>('status/active_queries', {}, 2000)
  const action = useAction(polled)
  const mayCancel = session.may('admin') && !session.scoped
  const list = (polled.data?.queries ?? []).filter(q => q.seconds >= minDuration).sort((a, b) => b.seconds - a.seconds)
  const cancel = (q: Active): Promise<unknown> => session.server.answer('admin/kill_query', { id: q.id }, undefined, true)
  return <section>
    <h2>Active queries</h2>
    <PollStatus on={polled} />
    <ActionStatus of={action} />
    {polled.data && list.length === 0 && <p class="note">No queries have been running for more than {minDuration * 1000} ms.</p>}
    {list.length > 0 && <div class="wide-table" tabIndex={0} role="region" aria-label="Active queries"><table>
      <thead><tr><th scope="col">Duration</th><th scope="col">Query</th><th scope="col">Client</th><th scope="col">{mayCancel ? 'Action' : !session.scoped && <>Stopping a query requires the <code>admin</code> role</>}</th></tr></thead>
      <tbody>{list.map(q => <tr key={q.id}>
        <td class="word">{short(q.seconds, 'seconds')} {q.state === 'waiting' && 'queued'}</td>
        <th scope="row">{q.kind === 'request' ? <code>{q.query}</code> : <Expression query={q.query} range={Math.max(60, (Date.parse(q.end) - Date.parse(q.start)) / 1000 || 3600)} />}</th>
        <td class="word">{q.client || '–'} <i>{q.kind}</i></td>
        <td class="word">{mayCancel && q.kind !== 'fragment' && <ActionButton action={action} work={() => cancel(q)} class="danger" aria-label={`Stop query ${q.query}`}
          confirm={`Stop the query ${q.query.slice(0, maxQuoted)}${q.query.length > maxQuoted ? '…' : ''}? Its client${q.client && `, ${q.client},`} receives an error.`}>Stop query</ActionButton>}</td>
      </tr>)}</tbody>
    </table></div>}
  </section>
}

const orders = { time: 'total duration', samples: 'samples read', count: 'count' } as const
type Order = keyof typeof orders

/** Lists the most expensive recent queries. */
export function TopQueries({ by, order }: { by: string, order: (by: string) => void }): JSX.Element {
  const chosen = by in orders ? by as Order : 'time'
  const polled = usePolled<{ since: string, queries: Top[] }>('status/top_queries', { by: chosen, limit: '10' }, 15_000)
  const list = polled.data?.queries ?? []
  return <section>
    <div class="filters">
      <h2>Top queries <i>{polled.data && `in the last ${ago(Date.parse(polled.data.since) / 1000)}`}</i></h2>
      <select aria-label="Sort by" value={chosen} onChange={e => order(e.currentTarget.value)}>
        {Object.entries(orders).map(([name, text]) => <option key={name} value={name}>Sort by {text}</option>)}
      </select>
    </div>
    <PollStatus on={polled} />
    {list.length > 0 && <div class="wide-table" tabIndex={0} role="region" aria-label="Top queries"><table>
      <thead><tr><th scope="col">Query</th><th scope="col" class="number">Count</th><th scope="col" class="number">Avg duration</th><th scope="col" class="number">Total duration</th><th scope="col" class="number wide">Avg samples</th></tr></thead>
      <tbody>{list.map(q => <tr key={q.kind + q.query}>
        <th scope="row"><Expression query={q.query} /> <i>{q.kind}</i></th>
        <td>{q.count.toLocaleString('en')}</td><td>{short(q.seconds / q.count, 'seconds')}</td><td>{q.seconds < 120 ? short(q.seconds, 'seconds') : duration(q.seconds)}</td><td class="wide">{short(q.samples / q.count)}</td>
      </tr>)}</tbody>
    </table></div>}
  </section>
}
