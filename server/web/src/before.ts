import { serverNow } from './clock'
import type { Frame } from './result'
import type { Span } from './span'

/** The offsets that a graph can be compared with, in seconds, and their labels. */
export const compareOffsets = [[3600, '1 hour earlier'], [86400, '1 day earlier'], [604800, '1 week earlier']] as const

export const beforeName = (before: number): string => compareOffsets.find(b => b[0] === before)?.[1] ?? ''

/**
 * The span to ask for, to have what was that long before another. While that is live, it stays the same
 * for a quarter of its range, and reaches ahead of it: what came then is known.
 */
export function spanBefore(span: Span, before: number, step: number): Span {
  if (span.end !== null) return { range: span.range, end: span.end - before }
  const hold = Math.max(step, Math.ceil(span.range / 4))
  const end = Math.ceil(serverNow() / hold + 0.1) * hold
  return { range: span.range + 2 * hold, end: end - before }
}

/** Gives each row what the same series had before. */
export function beside(frame: Frame, earlier: Frame, before: number): Frame {
  const rows = new Map(earlier.rows.map(r => [r.id, r]))
  const at = new Map(earlier.times.map((t, i) => [t + before, i]))
  return { ...frame, rows: frame.rows.map(r => {
    const then = rows.get(r.id)
    return { ...r, then: frame.times.map(t => then?.values[at.get(t) ?? at.get(Math.floor(t / frame.step) * frame.step) ?? -1] ?? null) }
  }) }
}
