import type { JSX } from 'preact'
import { base, go } from '../address'
import { serverNow } from '../clock'
import { exactProps } from '../copy'
import { time } from '../format'
import { ago } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { truncationWarning } from '../server'
import { useSettled } from '../settled'
import type { Span } from '../span'
import { SeriesCount } from './cardinality'
import type { Reference } from './checks'
import { CostSummary, measures, shareStyle, type Measure } from './costsummary'
import { DropAction, References, useMeasuring, type Cost, type Drop } from './drops'
import { countBy, oneOf, selectorOf } from './growth'
import { browseLink } from './link'

interface Row extends Cost {
  metric: string
  use: 'used' | 'unused' | 'selectable' | 'unknown'
  lastQueried: string | null
  lastByRules: string | null
  matchedBy?: string
  lastMatched?: string
  usedByDashboards: number
  usedByRules: number
}

/** The response of status/metric_costs. */
interface Report { since: string, missingNodes: string[], total: Cost, unused: Cost, selectable: Cost, selectableIn: Reference[], metrics: Row[] }

const maxRows = 100
const week = 7 * 86400
const maxLines = 5
const uses = { used: 'In use', unused: 'Unused', selectable: 'Selectable', unknown: 'Unknown' }
const secondsOf = (date?: string | null): number => date ? Date.parse(date) / 1000 : 0

/** Ranks the metrics by cost, next to their use. */
export function Costs({ params, span, drops }: { params: URLSearchParams, span: Span, drops: Drop[] }): JSX.Element {
  const ranked = measures.find(m => m.name === params.get('cost')) ?? measures[0]
  const filter = useSettled(params.get('q') ?? '')
  const unused = params.has('unused')
  const polled = usePolled<Report>('status/metric_costs', { cost: ranked.name, unused: String(unused), selectable: 'true', filter, limit: String(maxRows) }, 30_000)
  const status = <PollStatus on={{ ...polled, warnings: polled.warnings.filter(w => w !== truncationWarning) }} />
  const report = polled.data
  if (useMeasuring(polled)) return <p class="note">Measuring the cost of each metric…</p>
  if (!report) return polled.error === '' ? <p class="note">Loading…</p> : status

  const unknown = report.missingNodes.length > 0 || report.metrics.some(m => m.use === 'unknown')
  // A dashboard that offers all metrics makes every otherwise unused metric selectable.
  const selectable = report.selectableIn.length > 0
  const unusedWord = selectable ? 'selectable' : 'unused'
  const rank = (m: Measure): void => go(browseLink(params, { cost: m.name }))
  const graphed = report.metrics.slice(0, maxLines).map(m => m.metric).sort()
  return <>
    {status}
    <CostSummary total={report.total} unused={unknown ? null : report[unusedWord]} unusedWord={unusedWord} ranked={ranked} rank={rank} />
    {graphed.length > 0 && <section class="cost-graph" aria-label="Series over time">
      <h2>Series that are receiving samples {report.metrics.length > maxLines && <i>in the top {maxLines} metrics</i>}</h2>
      <SeriesCount query={countBy('__name__', selectorOf([], oneOf('__name__', graphed)))} span={span} params={params} />
    </section>}
    <section class="costs" aria-label="Cost and use">
      <div class="costs-head">
        <h2>Metrics by {ranked.title.toLowerCase()}</h2>
        <label class="check"><input type="checkbox" checked={unused} onChange={() => go(browseLink(params, { unused: unused ? '' : '1' }))} /> Only {unusedWord} metrics</label>
      </div>
      <Evidence report={report} unknown={unknown} />
      {report.metrics.length === 0
        ? <p class="note">No {unused && `${unusedWord} `}metrics{filter !== '' && ` match “${filter}”`}.</p>
        : <Ranking report={report} ranked={ranked} rank={rank} params={params} drops={drops} />}
      <p class="note">
        {polled.warnings.includes(truncationWarning) && `Showing the first ${maxRows} metrics. `}
        The figures are current, regardless of the time range of the graph. Unlike the graph, active series include those that have ended but are still in memory.
        Samples per day are extrapolated from the last 5 minutes. Disk space is an estimate for one replica, without samples that have not been flushed yet.
      </p>
    </section>
  </>
}

/** States what is known about the use of metrics. */
function Evidence({ report, unknown }: { report: Report, unknown: boolean }): JSX.Element {
  const since = secondsOf(report.since)
  const brief = serverNow() - since < week
  if (unknown) return <p class="warning">Unused metrics cannot be identified while information is missing.</p>
  return <>
    <p class={brief ? 'note warning' : 'note'}>
      A metric is unused if no dashboard or rule refers to it and nothing has read it since {time(since)} ({ago(since)} ago).
      {brief && ' A metric that is read less often can look unused.'}
    </p>
    {report.selectableIn.length > 0 && <p class="note">
      A variable of <References list={report.selectableIn} /> offers all metrics, so those without any other use are shown as selectable instead of unused.
    </p>}
  </>
}

interface RankingProps { report: Report, ranked: Measure, rank: (m: Measure) => void, params: URLSearchParams, drops: Drop[] }

/** The table of metrics. The bar below each name is relative to the most expensive metric in the table. */
function Ranking({ report, ranked, rank, params, drops }: RankingProps): JSX.Element {
  const largest = Math.max(...report.metrics.map(ranked.of))
  return <div class="wide-table" tabIndex={0} role="region" aria-label="Metrics by cost"><table>
    <thead><tr>
      <th scope="col">Metric</th>
      {measures.map(m => <th key={m.name} scope="col" class="number" aria-sort={m === ranked ? 'descending' : 'none'}>
        <button onClick={() => rank(m)}>{m.title}{m === ranked && ' ↓'}</button>
      </th>)}
      {['Last query', 'Dashboards', 'Rules', 'Use'].map(title => <th key={title} scope="col" class="number">{title}</th>)}<td />
    </tr></thead>
    <tbody>{report.metrics.map(row => <tr key={row.metric}>
      <th scope="row">
        <a class="share" style={shareStyle(ranked.of(row), largest)} title="Show its labels" href={base + browseLink(new URLSearchParams(), { show: 'size', filter: `__name__=${row.metric}` })}>{row.metric}</a>
      </th>
      {measures.map(m => <td key={m.name} class={m === ranked ? 'ranked' : ''} data-label={m.title} {...exactProps(m.of(row))}>{m.text(m.of(row))}</td>)}
      <td data-label="Last query"><LastRead row={row} /></td>
      <td data-label="Dashboards">{row.usedByDashboards}</td>
      <td data-label="Rules">{row.usedByRules}</td>
      <td>{row.use === 'unused' || row.use === 'selectable' ? <b>{uses[row.use]}</b> : <i>{uses[row.use]}</i>}</td>
      <td><DropAction target={{ metric: row.metric }} drops={drops} params={params} /></td>
    </tr>)}</tbody>
  </table></div>
}

function LastRead({ row }: { row: Row }): JSX.Element {
  const [queried, byRule, matched] = [secondsOf(row.lastQueried), secondsOf(row.lastByRules), secondsOf(row.lastMatched)]
  const last = Math.max(queried, byRule, matched)
  if (last === 0) return <i>{row.use === 'unknown' ? 'unknown' : 'none recorded'}</i>
  const how = last === queried ? '' : last === byRule ? 'by a rule, ' : 'by a selector, '
  return <span title={last === matched ? `${time(last)}, by ${row.matchedBy ?? ''}` : time(last)}><i>{how}</i>{ago(last)} ago</span>
}
