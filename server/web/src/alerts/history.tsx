import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { serverNow } from '../clock'
import { matcher } from '../matchers'
import { duration, plural, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import type { Labels } from '../result'
import { rollupStep, stepOf, type Span } from '../span'
import { historyQuery, periodsOf, type Period } from './periods'
import { idOf, ruleOf, type Placed } from './rules'

export interface Matrix { result: { metric: Labels, values: [number, string][] }[] }

/** When each alert fired, by its id, in parts of the range. */
export interface History { start: number, end: number, periods: ReadonlyMap<string, { labels: Labels, list: Period[] }> }

const parts = 60 // of the range
const most = 10_000 // alerts whose history is asked for

const edges = (span: Span, step: number): { start: number, end: number } => {
  const end = Math.ceil((span.end ?? serverNow()) / step) * step // the same for a while, so that it is asked for once
  return { start: end - Math.floor(span.range / step) * step, end }
}

/** The history of all alerts. */
export function useHistory(span: Span, rules: Map<string, Placed[]>): History & { error: JSX.Element } {
  const step = rollupStep(span, Math.max(15, Math.ceil(span.range / parts / 15) * 15))
  const { start, end } = edges(span, step)
  const polled = usePolled<Matrix>('query_range', {
    query: historyQuery([], step), start: String(start + step), end: String(end), step: String(step), limit: String(most),
  }, 0)
  const periods = useMemo(() => new Map(polled.data?.result.map(r => [idOf(r.metric), { labels: r.metric, list: periodsOf(r.values, step, ruleOf(r.metric, rules)?.rule.duration ?? 0) }])), [polled.data, rules])
  return { start, end, periods, error: <PollStatus on={polled} /> }
}

const width = 120

/** A timeline of the time range that marks when an alert fired. */
export function Strip({ history: { start, end }, list }: { history: Pick<History, 'start' | 'end'>, list: Period[] }): JSX.Element {
  const x = (t: number): number => Math.round((t - start) / (end - start) * width)
  const text = list.length === 0 ? 'Did not fire in this time range' : `Fired ${list.map(s => `${time(s.from)} to ${s.to >= end && s.to > serverNow() ? 'now' : time(s.to)}`).slice(-5).join(', ')}`
  return <svg class="strip" viewBox={`0 0 ${width} 10`} preserveAspectRatio="none" role="img" aria-label={text}>
    <title>{text}</title>
    <path class="base" d={`M0 9h${width}v1h-${width}z`} />
    <path d={list.map(s => `M${x(s.from)} 1h${Math.max(2, x(s.to) - x(s.from))}v9H${x(s.from)}z`).join('')} />
  </svg>
}

const maxPeriods = 20

/** Lists when one alert fired, at the best resolution that the time range allows. */
export function FiringPeriods({ labels, span, pending }: { labels: Labels, span: Span, pending: number }): JSX.Element {
  const step = stepOf(span)
  const { start, end } = edges(span, step)
  const matchers = Object.entries(labels).map(([n, v]) => matcher(n, '=', v))
  const polled = usePolled<Matrix>('query_range', { query: historyQuery(matchers, step), start: String(start + step), end: String(end), step: String(step) }, 0)
  // The selector also matches alerts with additional labels.
  const list = periodsOf(polled.data?.result.find(r => idOf(r.metric) === idOf(labels))?.values ?? [], step, pending).reverse()
  return <>
    <PollStatus on={polled} />
    {polled.data && <p>{list.length === 0 ? 'Did not fire in this time range' : `Fired ${list.length === 1 ? 'once' : plural(list.length, 'time')} in this time range: `}
      {list.slice(0, maxPeriods).map((s, i) => <span key={s.from}>{i > 0 && ', '}<time dateTime={new Date(s.from * 1000).toISOString()}>{time(s.from)}</time> {s.to >= end ? 'until now' : `for ${duration(s.to - s.from)}`}</span>)}{list.length > maxPeriods && ' and earlier'}.</p>}
  </>
}
