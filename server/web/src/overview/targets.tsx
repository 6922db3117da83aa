import type { JSX } from 'preact'
import { base } from '../address'
import type { Vector } from '../cluster/status'
import { graphOf, State } from '../parts'
import { matcher } from '../matchers'
import { PollStatus, usePolled, type Polled } from '../polled'
import { keyOf, number } from '../result'
import { truncationWarning } from '../server'
import type { TargetList } from '../targets/model'

const maxListed = 5
const refresh = 15_000 // ms

/**
 * Counts the targets by the metric up, which also covers those that a Prometheus scrapes for this server. The server's own
 * nodes count only while they are down.
 */
export function useTargetCounts(): { polled: Polled<Vector>, down: number, total: number } {
  const polled = usePolled<Vector>('query', { query: 'count_values("up", up{job!="strandline"} or up == 0)' }, refresh)
  const counts = (polled.data?.result ?? []).map(r => ({ up: r.metric.up, count: number(r.value[1]) }))
  return { polled, down: counts.find(c => c.up === '0')?.count ?? 0, total: counts.reduce((sum, c) => sum + c.count, 0) }
}

const allDown = `${base}graph?${new URLSearchParams({ 'g0.expr': 'up == 0', 'g0.tab': 'table' }).toString()}`

/** Lists the first targets that are down. Those that this server scrapes have their error. */
export function TargetsDown({ count }: { count: number }): JSX.Element {
  const down = usePolled<Vector>('query', { query: 'up == 0', limit: String(maxListed) }, refresh)
  const scraped = usePolled<TargetList>('targets', { state: 'active' }, 2 * refresh).data?.activeTargets.filter(t => t.health === 'down') ?? []

  return <section aria-label="Targets that are down">
    <div class="section-head">
      <h2>Targets that are down</h2>
      <a href={scraped.length >= count ? `${base}targets?health=down` : allDown}>Show {count > maxListed ? `all ${count.toLocaleString('en')}` : 'details'}</a>
    </div>
    <PollStatus on={{ ...down, warnings: down.warnings.filter(w => w !== truncationWarning) }} />
    <table>
      <thead><tr><th scope="col">Target</th><th scope="col">State</th><th scope="col">Last error</th></tr></thead>
      <tbody>{down.data?.result.map(({ metric }) => {
        const { job = '', instance = '' } = metric
        const target = scraped.find(t => t.labels.job === job && t.labels.instance === instance)
        return <tr key={keyOf(metric)}>
          <th scope="row"><a href={graphOf(`up{${matcher('job', '=', job)},${matcher('instance', '=', instance)}}`)}>{instance || job || 'up'}</a> {instance !== '' && <i>{job}</i>}</th>
          <td class="word"><State is="down" /></td>
          <td class="word message">{target?.lastError ?? '–'}</td>
        </tr>
      })}</tbody>
    </table>
  </section>
}
