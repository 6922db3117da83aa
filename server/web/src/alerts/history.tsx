import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { matcher } from '../complete'
import { duration, plural, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import type { Labels } from '../result'
import { rollupStep, stepOf, type Span } from '../span'
import { idOf } from './rules'

interface Matrix { result: { metric: Labels, values: [number, string][] }[] }

/** A period during which an alert fired, in Unix seconds. */
export interface Period { from: number, to: number }

/** When each alert fired, by its id, in parts of the range. */
export interface History { start: number, end: number, periods: ReadonlyMap<string, { labels: Labels, list: Period[] }> }

const parts = 60 // of the range
const most = 10_000 // alerts whose history is asked for

/** Joins values that are one step apart; each stands for the step before it. */
function periodsOf(values: [number, string][], step: number): Period[] {
  const list: Period[] = []
  for (const [t] of values) {
    const last = list.at(-1)
    if (last && t - step <= last.to + 0.001) last.to = t
    else list.push({ from: t - step, to: t })
  }
  return list
}

const edges = (span: Span, step: number): { start: number, end: number } => {
  const end = Math.ceil((span.end ?? Date.now() / 1000) / step) * step // the same for a while, so that it is asked for once
  return { start: end - Math.floor(span.range / step) * step, end }
}

/** The history of all alerts. */
export function useHistory(span: Span): History & { error: JSX.Element } {
  const step = rollupStep(span, Math.max(15, Math.ceil(span.range / parts / 15) * 15))
  const { start, end } = edges(span, step)
  const polled = usePolled<Matrix>('query_range', {
    query: `max_over_time(ALERTS{alertstate="firing"}[${step}s])`, start: String(start + step), end: String(end), step: String(step), limit: String(most),
  }, 0)
  const periods = useMemo(() => new Map(polled.data?.result.map(r => [idOf(r.metric), { labels: r.metric, list: periodsOf(r.values, step) }])), [polled.data])
  return { start, end, periods, error: <PollStatus on={polled} /> }
}

const width = 120

/** A timeline of the time range that marks when an alert fired. */
export function Strip({ history: { start, end }, list }: { history: History, list: Period[] }): JSX.Element {
  const x = (t: number): number => Math.round((t - start) / (end - start) * width)
  const text = list.length === 0 ? 'Did not fire in this time range' : `Fired ${list.map(s => `${time(s.from)} to ${time(s.to)}`).slice(-5).join(', ')}`
  return <svg class="strip" viewBox={`0 0 ${width} 10`} preserveAspectRatio="none" role="img" aria-label={text}>
    <title>{text}</title>
    <path class="base" d={`M0 9h${width}v1h-${width}z`} />
    <path d={list.map(s => `M${x(s.from)} 1h${Math.max(2, x(s.to) - x(s.from))}v9H${x(s.from)}z`).join('')} />
  </svg>
}

const maxPeriods = 20

/** Lists when one alert fired, at the best resolution that the time range allows. */
export function FiringPeriods({ labels, span }: { labels: Labels, span: Span }): JSX.Element {
  const step = stepOf(span)
  const { start, end } = edges(span, step)
  const matchers = Object.entries(labels).map(([n, v]) => matcher(n, '=', v))
  const polled = usePolled<Matrix>('query_range', { query: `max_over_time(ALERTS{${[...matchers, 'alertstate="firing"'].join(',')}}[${step}s])`, start: String(start + step), end: String(end), step: String(step) }, 0)
  // The selector also matches alerts with additional labels.
  const list = periodsOf(polled.data?.result.find(r => idOf(r.metric) === idOf(labels))?.values ?? [], step).reverse()
  return <>
    <PollStatus on={polled} />
    {polled.data && <p>{list.length === 0 ? 'Did not fire in this time range' : `Fired ${list.length === 1 ? 'once' : plural(list.length, 'time')} in this time range: `}
      {list.slice(0, maxPeriods).map((s, i) => <span key={s.from}>{i > 0 && ', '}{time(s.from)} {s.to >= end ? 'until now' : `for ${duration(s.to - s.from)}`}</span>)}{list.length > maxPeriods && ' and earlier'}.</p>}
  </>
}
