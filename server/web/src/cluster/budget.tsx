import type { JSX } from 'preact'
import { short } from '../format'
import { PollStatus, usePolled } from '../polled'
import { near } from './quotas'

interface Usage { bytes: number, queued: number, running: number, waiting: number, sending: number, holding: number }
interface Reads { capacityBytes: number, slots: number, total: Usage, failures: Record<keyof typeof causes, number>, clients: (Usage & { class: string, client: string })[] }

const states = { running: 'Running', queued: 'Queued', waiting: 'Waiting for memory', sending: 'Sending', holding: 'Holding memory' } as const
const columns = Object.keys(states) as (keyof typeof states)[]
const causes = { tooLarge: 'too large for the memory', noMemory: 'found no free memory', queueFull: 'found the queue full', queueTimeout: 'timed out in the queue', evicted: 'canceled to free memory' } as const
const maxRows = 10

/** Shows the memory and the queue that all reads on this server share, and the clients that use them. */
export function Budget(): JSX.Element {
  const polled = usePolled<Reads>('status/reads', {}, 2000)
  const reads = polled.data
  return <section aria-label="Query memory and queue">
    <h2>Query memory and queue <i>{reads && reads.clients.length > maxRows && `top ${maxRows} of ${reads.clients.length} clients`}</i></h2>
    <PollStatus on={polled} />
    {reads && <Summary reads={reads} />}
    {reads && reads.clients.length > 0 && <div class="wide-table" tabIndex={0} role="region" aria-label="Usage per client"><table>
      <thead><tr><th scope="col">Client</th><th scope="col" class="number">Memory</th>{columns.map(c => <th key={c} scope="col" class="number">{states[c]}</th>)}</tr></thead>
      <tbody>{reads.clients.slice(0, maxRows).map(c => <tr key={c.class + c.client}>
        <th scope="row">{c.client || '–'} {c.class !== 'client' && <i>{c.class}</i>}</th>
        <td>{short(c.bytes, 'bytes')}</td>
        {columns.map(state => <td key={state}>{c[state].toLocaleString('en')}</td>)}
      </tr>)}</tbody>
    </table></div>}
  </section>
}

function Summary({ reads: { capacityBytes, slots, total, failures } }: { reads: Reads }): JSX.Element {
  const failed = Object.entries(causes).map(([key, text]) => ({ n: failures[key as keyof typeof causes], text })).filter(f => f.n > 0)
  return <p class="note">
    {capacityBytes > 0 && <meter high={near} value={total.bytes / capacityBytes} aria-hidden="true" />}{' '}
    {short(total.bytes, 'bytes')} {capacityBytes > 0 ? `of ${short(capacityBytes, 'bytes')} in use` : 'in use, with no limit'}.
    {` ${total.running} running and ${total.queued} queued; clients share ${slots} slots.`}
    {failed.length > 0 && ` Failed reads since startup: ${failed.map(f => `${f.n.toLocaleString('en')} ${f.text}`).join(', ')}.`}
  </p>
}
