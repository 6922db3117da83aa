import { serverNow } from './clock'
import { duration, seconds } from './format'

/** What time is shown, in seconds. */
export interface Span {
  range: number
  end: number | null // Unix time; null: now, and live
}

export const leastRange = 10
const mostRange = 10 * 365 * 86400

/** Keeps a range within what can be shown. */
export const bounded = (range: number): number => Math.min(Math.max(range, leastRange), mostRange)

/** Reads the span of an address: range=1h, and end as Unix time if it is fixed. */
export function parseSpan(p: URLSearchParams, range = 900): Span {
  const end = Number(p.get('end') ?? NaN)
  return { range: bounded(seconds(p.get('range') ?? '') ?? range), end: Number.isFinite(end) && end > 0 ? end : null }
}

/** Writes a span into the parameters of an address. */
export function putSpan(p: URLSearchParams, { range, end }: Span): void {
  for (const name of ['from', 'to']) p.delete(name) // of a link in Grafana's format
  p.set('range', duration(range))
  if (end === null) p.delete('end')
  else p.set('end', String(end))
}

/** The span that a selection in a graph leads to: live if it reaches to now. */
export function zoomed(from: Span, newest: number, start: number, end: number): Span {
  const live = from.end === null && end >= newest || end > serverNow()
  return { range: Math.max(leastRange, Math.round(end - start)), end: live ? null : Math.round(end) }
}

const steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200, 86400]

const longRange = 7 * 86400
const coldAge = 30 * 86400 // the default of cold-after

/**
 * Rounds the step of a long range up, so that the server can use rollups. Their resolution is 30
 * minutes, or an hour in the cold tier.
 */
export function rollupStep(span: Span, step: number): number {
  if (span.range < longRange && step < 1800) return step
  const age = span.range + (span.end === null ? 0 : serverNow() - span.end)
  const grid = age > coldAge ? 3600 : 1800
  return Math.ceil(step / grid) * grid
}

/** Returns a round step that gives at most the specified number of points, and is at least minStep. */
export function stepOf(span: Span, points = 800, minStep = 0): number {
  const step = steps.find(s => span.range / s <= points) ?? Math.ceil(span.range / points / 86400) * 86400
  return rollupStep(span, Math.max(step, minStep))
}

const maxPoints = 3000 // with a step that the user chooses

/** Returns the step to use if the user chose one, or null for the automatic step. It is raised if the range requires that. */
export const chosenStep = (span: Span, step: number | null): number => step === null ? stepOf(span) : stepOf(span, maxPoints, step)

/** Returns the round steps that can be used unchanged for a span. */
export const stepsFor = (span: Span): number[] => steps.filter(s => s <= span.range && chosenStep(span, s) === s)

/** Returns the first and the last multiple of step in a time range. */
export const alignedRange = (from: number, to: number, step: number): [number, number] =>
  [Math.ceil(from / step) * step, Math.floor(to / step) * step]
