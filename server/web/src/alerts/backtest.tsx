import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { duration, time } from '../format'
import { Expression, Marks } from '../parts'
import { PollStatus, type Polled } from '../polled'
import { keyOf, type Labels, type Matrix } from '../result'
import { useServer } from '../ruleview'
import { truncationWarning } from '../server'
import { unmatchedOf, type Coverage } from './coveragetext'
import { useCurrent } from './current'
import { Strip } from './history'
import { operandsOf, presenceQuery } from './operands'
import { simulate, type Period } from './periods'
import { own } from './rules'
import { verdictOf } from './verdict'

export const week = 7 * 86400
export const interval = 60 // seconds; a week of evaluations is within the limit of 11,000 steps per query
const maxSeries = 100
const maxRows = 10

/** The result of evaluating an alerting rule over the week before end. */
export interface Backtest {
  end: number
  pending: number
  polled: Polled<Matrix>
  fired: { labels: Labels, list: Period[] }[] // the series with the most alerts are first
  tested: number | null // see Evidence
  empty: string // the innermost part of the expression that never had values, or ""
  isLoading: boolean
}

const isLoading = (polled: Polled<unknown>): boolean => polled.data === null && polled.error === ''

/** Evaluates an alerting rule once per minute. An empty expression sends no request. */
export function useBacktest(expr: string, pending: number, keepFiring: number, end: number): Backtest {
  const range = { start: String(end - week), end: String(end), step: String(interval) }
  const polled = useCurrent<Matrix>(expr === '' ? '' : 'query_range', { query: expr, ...range, limit: String(maxSeries + 1) })
  const fired = useMemo(() => (polled.data?.result ?? []).slice(0, maxSeries).map(({ metric, values = [], histograms = [] }) => {
    const evaluations = [...values, ...histograms].map(([t]): [number, string] => [t, '']).sort(([a], [b]) => a - b)
    return { labels: own(metric), list: simulate(evaluations, interval, pending, keepFiring) }
  }).filter(r => r.list.length > 0).sort((a, b) => b.list.length - a.list.length), [polled.data, pending, keepFiring])

  const operands = useMemo(() => operandsOf(expr) ?? [], [expr])
  const presence = useCurrent<Matrix>(operands.length === 0 ? '' : 'query_range', { query: presenceQuery(operands), ...range })
  const steps = operands.map((_, i) => presence.data?.result.find(r => r.metric.operand === String(i))?.values?.length ?? 0)
  return {
    end, pending, polled, fired,
    tested: presence.data && Math.min(...steps) * interval,
    empty: presence.data ? operands[steps.indexOf(0)]?.text ?? '' : '',
    isLoading: isLoading(polled) || fired.length === 0 && operands.length > 0 && isLoading(presence),
  }
}

/** Returns the warnings that Verdict shows as they are. */
export const verdictWarnings = ({ polled }: Backtest): string[] => polled.warnings.filter(w => w !== truncationWarning)

/** States whether a rule would have fired. */
export function Verdict({ backtest, coverage }: { backtest: Backtest, coverage: Polled<Coverage> }): JSX.Element {
  const { polled, fired, pending, tested, empty } = backtest
  const { ruleView } = useServer()
  if (polled.error !== '') return <PollStatus on={polled} />
  if (backtest.isLoading || isLoading(coverage)) return <p class="verdict note">Evaluating the last 7 days…</p>
  const alerts = fired.reduce((sum, r) => sum + r.list.length, 0)
  const matched = polled.data?.result.length ?? 0
  const truncated = matched > maxSeries
  return <>
    <p class="verdict">{verdictOf({ alerts, series: fired.length, pending, coverage: coverage.data, tested, truncated })}</p>
    {truncated && <p>Only the first {maxSeries} matching series were checked.</p>}
    {alerts === 0 && matched > 0 && <p>The condition was met, but never for the whole pending period.</p>}
    {empty !== '' && coverage.data && unmatchedOf(coverage.data).length === 0 && <p class="warning">
      <Expression query={empty} ruleView={ruleView} /> returns nothing for any threshold. The labels of a join may differ, or a range may be too short. Open it and click <i>Explain</i> to find out.
    </p>}
    <PollStatus on={{ ...polled, warnings: verdictWarnings(backtest) }} />
  </>
}

/** Lists the series that would have had alerts. */
export function FiredSeries({ backtest: { fired, end } }: { backtest: Backtest }): JSX.Element | null {
  if (fired.length === 0) return null
  return <>
    <table>
      <thead><tr><th scope="col">Series</th><th scope="col" class="number">Alerts</th><th scope="col" class="number">Most recent</th><th scope="col" class="wide">Last 7 days</th></tr></thead>
      <tbody>{fired.slice(0, maxRows).map(({ labels, list }) => <tr key={keyOf(labels)}>
        <th scope="row">{Object.keys(labels).length === 0 ? 'No labels' : <Marks labels={labels} names={Object.keys(labels)} />}</th>
        <td>{list.length}</td>
        <td>{list.slice(-1).map(p => `${time(p.from)} ${p.to > end ? 'until now' : `for ${duration(p.to - p.from)}`}`)}</td>
        <td class="wide"><Strip history={{ start: end - week, end }} list={list} /></td>
      </tr>)}</tbody>
    </table>
    {fired.length > maxRows && <p class="note">Showing the {maxRows} series with the most alerts.</p>}
  </>
}
