import type { JSX } from 'preact'
import { base, go } from '../address'
import { serverNow } from '../clock'
import { plural, short, time } from '../format'
import { ago } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { truncationWarning } from '../server'
import { useSettled } from '../settled'
import { costText, DropAction, useMeasuring, type Cost, type Drop } from './drops'
import { browseLink } from './link'

interface Row extends Cost {
  metric: string
  use: 'used' | 'unused' | 'unknown'
  lastQueried: string | null
  lastByRules: string | null
  matchedBy?: string
  lastMatched?: string
  usedByDashboards: number
  usedByRules: number
}

/** The response of status/metric_costs. */
interface Report { since: string, missingNodes: string[], total: Cost, unused: Cost, metrics: Row[] }

const maxRows = 100
const week = 7 * 86400
const columns = { series: 'Active series', samples: 'Samples per day', bytes: 'Disk space' }
const uses = { used: 'In use', unused: 'Unused', unknown: 'Unknown' }
const secondsOf = (date?: string | null): number => date ? Date.parse(date) / 1000 : 0

/** Ranks the metrics by cost, next to their use. */
export function Costs({ params, drops }: { params: URLSearchParams, drops: Drop[] }): JSX.Element {
  const [cost, unused, filter] = [params.get('cost') ?? 'series', params.has('unused'), useSettled(params.get('q') ?? '')]
  const polled = usePolled<Report>('status/metric_costs', { cost, unused: String(unused), filter, limit: String(maxRows) }, 30_000)
  const status = <PollStatus on={{ ...polled, warnings: polled.warnings.filter(w => w !== truncationWarning) }} />
  const report = polled.data
  if (useMeasuring(polled)) return <p class="note">Measuring the cost of each metric…</p>
  if (!report) return polled.error === '' ? <p class="note">Loading…</p> : status
  const since = secondsOf(report.since)
  const unknown = report.missingNodes.length > 0 || report.metrics.some(m => m.use === 'unknown')
  return <section class="costs" aria-label="Cost and use">
    {status}
    <p>All metrics: {costText(report.total)}. {unknown ? 'Unused metrics cannot be identified while information is missing.' : `Unused: ${costText(report.unused)}.`}</p>
    <p class={serverNow() - since < week ? 'note warning' : 'note'}>
      A metric is unused if no dashboard or rule refers to it and nothing has read it since {time(since)} ({ago(since)} ago).
      {serverNow() - since < week && ' Earlier queries are not known, so a metric that is read rarely can look unused.'}
    </p>
    <label class="check"><input type="checkbox" checked={unused} onChange={() => go(browseLink(params, { unused: unused ? '' : '1' }))} /> Only unused metrics</label>
    {report.metrics.length === 0 ? <p class="note">No {unused && 'unused '}metrics{filter !== '' && ` match “${filter}”`}.</p> : <div class="wide-table" tabIndex={0} role="region" aria-label="Metrics by cost"><table>
      <thead><tr>
        <th scope="col">Metric</th>
        {Object.entries(columns).map(([name, title]) => <th key={name} scope="col" class="number" aria-sort={name === cost ? 'descending' : 'none'}>
          <button onClick={() => go(browseLink(params, { cost: name }))}>{title}{name === cost && ' ↓'}</button>
        </th>)}
        {['Last query', 'Dashboards', 'Rules', 'Use'].map(title => <th key={title} scope="col" class="number">{title}</th>)}<td />
      </tr></thead>
      <tbody>{report.metrics.map(m => <tr key={m.metric}>
        <th scope="row"><a title="Show its labels" href={base + browseLink(new URLSearchParams(), { show: 'size', filter: `__name__=${m.metric}` })}>{m.metric}</a></th>
        <td>{m.series.toLocaleString('en')}</td>
        <td>{m.estimatedSamplesPerDay.toLocaleString('en')}</td>
        <td title={plural(m.estimatedBytes, 'byte')}>{short(m.estimatedBytes, 'bytes')}</td>
        <td><LastRead row={m} /></td>
        <td>{m.usedByDashboards}</td>
        <td>{m.usedByRules}</td>
        <td>{m.use === 'unused' ? <b>{uses.unused}</b> : <i>{uses[m.use]}</i>}</td>
        <td><DropAction target={{ metric: m.metric }} drops={drops} params={params} /></td>
      </tr>)}</tbody>
    </table></div>}
    <p class="note">
      {polled.warnings.includes(truncationWarning) && `Showing the first ${maxRows} metrics. `}
      Samples per day are extrapolated from the last 5 minutes. Disk space is an estimate for one replica, without samples that have not been flushed yet.
    </p>
  </section>
}

function LastRead({ row }: { row: Row }): JSX.Element {
  const [queried, byRule, matched] = [secondsOf(row.lastQueried), secondsOf(row.lastByRules), secondsOf(row.lastMatched)]
  const last = Math.max(queried, byRule, matched)
  if (last === 0) return <i>{row.use === 'unknown' ? 'unknown' : 'none recorded'}</i>
  const how = last === queried ? '' : last === byRule ? 'by a rule, ' : 'by a selector, '
  return <span title={last === matched ? `${time(last)}, by ${row.matchedBy ?? ''}` : time(last)}><i>{how}</i>{ago(last)} ago</span>
}
