import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { serverNow } from '../clock'
import { matcher } from '../matchers'
import { duration, plural, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import type { Labels } from '../result'
import { rollupStep, stepOf, type Span } from '../span'
import { historyQuery, lastFiringQuery, noDataQuery, periodsOf, withExactEnds, withNoDataEnds, withPeriod, type Period } from './periods'
import { idOf, ruleOf, type Placed, type Rule } from './rules'

export interface Matrix { result: { metric: Labels, values: [number, string][] }[] }

/** When each alert fired, by its id, in parts of the range. */
export interface History { start: number, end: number, periods: ReadonlyMap<string, { labels: Labels, list: Period[] }> }

const parts = 60 // of the range
const most = 10_000 // alerts whose history is asked for
const refresh = 15_000 // ms, while the view is live

const edges = (span: Span, step: number): { start: number, end: number } => {
  const to = span.end ?? serverNow()
  return { start: Math.floor((to - span.range) / step) * step, end: Math.ceil(to / step) * step }
}

/** Returns the alerts of a rule that fire now, which may have no samples yet, with the time when they started. */
const firingOf = (rule: Rule): { labels: Labels, from: number }[] =>
  (rule.alerts ?? []).filter(a => a.state === 'firing').map(a => ({ labels: a.labels, from: Math.floor(Date.parse(a.activeAt) / 1000) + (rule.duration ?? 0) }))

/** Loads when the alerts that match fired. While the view is live, that includes the alerts that the rules report as firing. */
function usePeriods(matchers: string[], span: Span, step: number, rules: Map<string, Placed[]>): History & { loaded: boolean, error: JSX.Element } {
  const { start, end } = edges(span, step)
  const resolution = Math.max(15, Math.ceil(step / parts))
  const [params, every] = [{ start: String(start + step), end: String(end), step: String(step), limit: String(most) }, span.end === null ? refresh : 0]
  const fired = usePolled<Matrix>('query_range', { query: historyQuery(matchers, step), ...params }, every)
  const last = usePolled<Matrix>('query_range', { query: lastFiringQuery(matchers, step, resolution), ...params }, every)
  const noData = usePolled<Matrix>('query_range', { query: noDataQuery(matchers, step), ...params }, every)
  const periods = useMemo(() => {
    const noDataEnds = new Map(noData.data?.result.map(r => [idOf(r.metric), r.values]))
    const lastSamples = new Map(last.data?.result.map(r => [idOf(r.metric), r.values]))
    const all = new Map(fired.data?.result.map(({ metric, values }) => {
      const [id, placed] = [idOf(metric), ruleOf(metric, rules)]
      const list = periodsOf(values, step, placed?.rule.duration)
      const exact = last.data && last.error === '' ? withExactEnds(list, lastSamples.get(id) ?? [], step, resolution, placed?.group.interval ?? 15) : list
      return [id, { labels: metric, list: withNoDataEnds(exact, noDataEnds.get(id) ?? [], step) }]
    }))
    for (const { labels, from } of span.end === null ? [...rules.values()].flat().flatMap(p => firingOf(p.rule)) : []) {
      const id = idOf(labels)
      all.set(id, { labels, list: withPeriod(all.get(id)?.list ?? [], { from, to: end }) })
    }
    return all
  }, [fired.data, last.data, last.error, noData.data, rules, span.end, end])
  return { start, end, periods, loaded: fired.data !== null, error: <PollStatus on={fired.error === '' && last.error !== '' ? last : fired} /> }
}

/** The history of all alerts. */
export const useHistory = (span: Span, rules: Map<string, Placed[]>): History & { error: JSX.Element } =>
  usePeriods([], span, rollupStep(span, Math.max(15, Math.ceil(span.range / parts / 15) * 15)), rules)

/** Loads the history of one alert, at the best resolution that the time range allows. list is sorted by time. */
export function useAlertHistory(labels: Labels, span: Span, rules: Map<string, Placed[]>): History & { list: Period[], loaded: boolean, error: JSX.Element } {
  const history = usePeriods(Object.entries(labels).map(([n, v]) => matcher(n, '=', v)), span, stepOf(span), rules)
  return { ...history, list: history.periods.get(idOf(labels))?.list ?? [] } // the selector also matches alerts with additional labels
}

const width = 120

/** A timeline of the time range that marks when an alert fired. */
export function Strip({ history: { start, end }, list }: { history: Pick<History, 'start' | 'end'>, list: Period[] }): JSX.Element {
  const x = (t: number): number => Math.max(0, Math.round((t - start) / (end - start) * width))
  const left = (p: Period): number => Math.min(x(p.from), width - 2) // a period that has just started remains visible
  const text = list.length === 0 ? 'Did not fire in this time range' : `Fired ${list.map(s => `${time(s.from)} to ${s.to >= end && s.to > serverNow() ? 'now' : time(s.to)}`).slice(-5).join(', ')}`
  return <svg class="strip" viewBox={`0 0 ${width} 10`} preserveAspectRatio="none" role="img" aria-label={text}>
    <title>{text}</title>
    <path class="base" d={`M0 9h${width}v1h-${width}z`} />
    <path d={list.map(s => `M${left(s)} 1h${Math.max(2, x(s.to) - left(s))}v9H${left(s)}z`).join('')} />
  </svg>
}

const maxPeriods = 20

/** Lists when one alert fired. */
export function FiringPeriods({ labels, span, rules }: { labels: Labels, span: Span, rules: Map<string, Placed[]> }): JSX.Element {
  const { end, list: oldestFirst, loaded, error } = useAlertHistory(labels, span, rules)
  const list = oldestFirst.toReversed()
  const ongoing = span.end === null ? 'until now' : 'until the end of the range'
  return <>
    {error}
    {loaded && <p>{list.length === 0 ? 'Did not fire in this time range' : `Fired ${list.length === 1 ? 'once' : plural(list.length, 'time')} in this time range: `}
      {list.slice(0, maxPeriods).map((s, i) => <span key={s.from}>{i > 0 && ', '}<time dateTime={new Date(s.from * 1000).toISOString()}>{time(s.from)}</time> {s.to >= end ? ongoing : `for ${duration(s.to - s.from)}`}{s.endedWithoutData && ' (ended without data)'}</span>)}{list.length > maxPeriods && ' and earlier'}.</p>}
  </>
}
