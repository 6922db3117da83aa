import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { duration, time } from '../format'
import { conditions } from '../incident'
import { Marks } from '../parts'
import { PollStatus, type Polled } from '../polled'
import { keyOf, type Labels, type Matrix } from '../result'
import { truncationWarning } from '../server'
import type { Coverage } from './coveragetext'
import { useCurrent } from './current'
import { Strip } from './history'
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
  hasValues: boolean | null // see Evidence
  isLoading: boolean
}

const isLoading = (polled: Polled<unknown>): boolean => polled.data === null && polled.error === ''

/** Evaluates an alerting rule once per minute. An empty expression sends no request. */
export function useBacktest(expr: string, pending: number, end: number): Backtest {
  const range = { start: String(end - week), end: String(end), step: String(interval) }
  const polled = useCurrent<Matrix>(expr === '' ? '' : 'query_range', { query: expr, ...range, limit: String(maxSeries + 1) })
  const fired = useMemo(() => (polled.data?.result ?? []).slice(0, maxSeries).map(({ metric, values = [], histograms = [] }) => {
    const evaluations = [...values, ...histograms].map(([t]): [number, string] => [t, '']).sort(([a], [b]) => a - b)
    return { labels: own(metric), list: simulate(evaluations, interval, pending) }
  }).filter(r => r.list.length > 0).sort((a, b) => b.list.length - a.list.length), [polled.data, pending])

  // The result is also empty if a join matches no labels, although all its selectors match series.
  const [first] = conditions(expr)
  const measured = first && first.limit !== null && !/^absent/.test(first.expr) && polled.data?.result.length === 0 ? first.expr : ''
  const values = useCurrent<Matrix>(measured === '' ? '' : 'query_range', { query: measured, ...range, limit: '1' })
  const hasValues = measured === '' || (values.data && values.data.result.length > 0)
  return { end, pending, polled, fired, hasValues, isLoading: isLoading(polled) || measured !== '' && isLoading(values) }
}

/** States whether a rule would have fired. */
export function Verdict({ backtest, coverage }: { backtest: Backtest, coverage: Polled<Coverage> }): JSX.Element {
  const { polled, fired, pending, hasValues } = backtest
  if (polled.error !== '') return <PollStatus on={polled} />
  if (backtest.isLoading || isLoading(coverage)) return <p class="note">Evaluating the last 7 days…</p>
  const alerts = fired.reduce((sum, r) => sum + r.list.length, 0)
  const matched = polled.data?.result.length ?? 0
  const truncated = matched > maxSeries
  return <>
    <p>
      <b>{verdictOf({ alerts, series: fired.length, pending, coverage: coverage.data, hasValues, truncated })}</b>
      {truncated && ` Only the first ${maxSeries} matching series were checked.`}
      {alerts === 0 && matched > 0 && ' The condition was met, but never for the whole pending period.'}
    </p>
    <PollStatus on={{ ...polled, warnings: polled.warnings.filter(w => w !== truncationWarning) }} />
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
