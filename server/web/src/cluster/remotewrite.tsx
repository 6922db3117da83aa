import type { JSX } from 'preact'
import { short } from '../format'
import { matcher } from '../matchers'
import { graphOf } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { destinationMetrics, destinations } from './destinations'
import { ownSamples, selector, storedSamples } from './health'
import type { Family, Vector } from './status'

const behindSeconds = 60 // as in the alert StrandlineRemoteWriteBehind
const columns = ['Lag', 'Sent samples', 'Rejected samples', 'Expired backlog']

/** Shows the state of each remote write destination, if there are any. stores is false if the nodes do not store their metrics. */
export function RemoteWrite({ node, stores, ownSelector }: { node: string, stores: boolean, ownSelector: string }): JSX.Element | null {
  const names = Object.values(destinationMetrics)
  const own = usePolled<Family[]>('status/self_metrics', { metric_name_pattern: names.join('|') })
  const stored = usePolled<Vector>(node === '' || !stores || ownSelector === '' ? '' : 'query', { query: selector(names, ownSelector) }, 15_000)
  const rows = destinations(ownSamples(own.data ?? [], node), storedSamples(stored), node)
  if (rows.length === 0) return null
  const series = (metric: string, name: string): string => `${metric}{${matcher('destination', '=', name)}}`
  const rate = (metric: string, name: string): string => graphOf(`sum(rate(${series(metric, name)}[5m]))`)
  const period = node === '' ? 'totals since startup' : stores ? 'totals since each node started' : `totals of ${node} only, since it started`
  return <section aria-label="Remote write">
    <h2>Remote write <i>{period}</i></h2>
    <PollStatus on={own} />
    <PollStatus on={stored} />
    <div class="wide-table" tabIndex={0} role="region" aria-label="Remote write destinations"><table>
      <thead><tr><th scope="col">Destination</th>{columns.map(c => <th key={c} scope="col" class="number">{c}</th>)}</tr></thead>
      <tbody>{rows.map(({ name, lag, sent, rejected, expired }) => <tr key={name}>
        <th scope="row">{name} {lag > behindSeconds && <b class="error">behind</b>}</th>
        <td><a href={graphOf(`max(${series(destinationMetrics.lag, name)})`)}>{short(lag, 'seconds')}</a></td>
        <td><a href={rate(destinationMetrics.sent, name)}>{sent.toLocaleString('en')}</a></td>
        <td><a href={rate(destinationMetrics.rejected, name)}>{rejected.toLocaleString('en')}</a></td>
        <td><a href={rate(destinationMetrics.expired, name)}>{expired === 0 ? 'none' : short(expired, 'seconds')}</a></td>
      </tr>)}</tbody>
    </table></div>
  </section>
}
