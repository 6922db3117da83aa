import { spanFrom, stepOf, type Span } from '../span'
import type { Panel } from './model'
import { fill, secondsOr, type Scope } from './variables'

/** The time range, step and scrape interval of a panel's queries, in seconds. */
export interface Timing { span: Span, step: number, interval: number }

/** Applies a panel's time options. As in Grafana, the panel's own range applies only while the dashboard ends now. */
export function timingOf(panel: Panel, board: Span, scrapeInterval: number, pixels: number, scope: Scope): Timing {
  const resolve = (text = ''): number => secondsOr(fill(text, scope), 0)
  const span = board.end !== null ? board : spanFrom(panel.from) ?? (panel.range ? { range: secondsOr(panel.range, board.range), end: null } : board)
  const own = Math.max(0, ...(panel.queries ?? []).filter(q => !q.hidden).map(q => resolve(q.intervalVariable ? `$${q.intervalVariable}` : q.interval)))
  const interval = own > 0 ? Math.ceil(own) : scrapeInterval
  const step = stepOf(span, panel.maxPoints ?? Math.max(50, pixels), Math.max(interval, Math.ceil(resolve(panel.minStep))))
  return { span, step, interval }
}
