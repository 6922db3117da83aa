import { serverNow } from './clock'
import { duration } from './format'
import type { Frame, Row } from './result'
import type { Span } from './span'

/** The offsets that a graph can be compared with, in seconds, and their labels. */
export const compareOffsets = [[3600, '1 hour earlier'], [86400, '1 day earlier'], [604800, '1 week earlier']] as const

export const beforeName = (before: number): string => compareOffsets.find(b => b[0] === before)?.[1] ?? (before > 0 ? `${duration(before)} earlier` : '')

/**
 * Returns the fixed span with the values that a span is compared with. For a live span, it extends beyond the values that are
 * needed now, so that it has to be loaded again only a few times per time range.
 */
export function spanBefore(span: Span, before: number, step: number): Span {
  if (span.end !== null) return { range: span.range, end: span.end - before }

  // The span must end in the past. Steps in the future would repeat the last sample, and stay in the graph as a flat line.
  const hold = Math.ceil(Math.min(Math.max(step, span.range / 4), before / 2)) || 1
  const end = Math.ceil(serverNow() / hold + 0.1) * hold
  return { range: span.range + 2 * hold, end: end - before }
}

/** Reports whether the steps of a graph have counterparts at an offset. */
export const isComparable = (before: number, step: number): boolean => before % step === 0

/** Adds the earlier values of each series to its row. A series that only existed then gets a row without current values. */
export function beside(frame: Frame, earlier: Frame, before: number): Frame {
  const at = new Map(earlier.times.map((t, i) => [t + before, i]))
  const shifted = (row: Row | undefined): (number | null)[] =>
    frame.times.map(t => row?.values[at.get(t) ?? at.get(Math.floor(t / frame.step) * frame.step) ?? -1] ?? null)

  const earlierRows = new Map(earlier.rows.map(r => [r.id, r]))
  const current = frame.rows.map(r => ({ ...r, then: shifted(earlierRows.get(r.id)) }))

  const currentIDs = new Set(frame.rows.map(r => r.id))
  const noValues = { values: frame.times.map(() => null), last: null, min: null, max: null, avg: null }
  const ended = earlier.rows.filter(r => !currentIDs.has(r.id))
    .map(r => ({ id: r.id, query: r.query, unit: r.unit, labels: r.labels, ...noValues, then: shifted(r) }))
    .filter(r => r.then.some(v => v !== null))
  return { ...frame, rows: [...current, ...ended] }
}
