import { fromWallClock, parseRelative } from './calendar'
import { duration, shifted } from './format'
import { bounded, leastRange, spanFrom, type Span } from './span'

/** Formats a time in the selected time zone, as the time picker accepts it. */
export const formatTime = (t: number): string => shifted(t).toISOString().slice(0, 19).replace('T', ' ')

const dated = /^(\d{4})[-/](\d\d)[-/](\d\d)(?:[ T]+(\d?\d:\d\d(?::\d\d)?)(?:[.,]\d+)?)? ?(Z|UTC|GMT|[+-]\d\d:?\d\d)?(?: [A-Z]{3,5})?$/i

/** Parses a Unix timestamp of any precision, a date with an optional time and UTC offset, or an HTTP date. */
function parseAbsolute(text: string, near: number): number {
  const digits = /^(\d{9,19})(?:\.\d+)?$/.exec(text)?.[1]
  if (digits !== undefined) return Number(digits.slice(0, digits.length - 3 * Math.floor((digits.length - 9) / 3)))
  const [match, year, month, date, clock = '00:00', zone] = dated.exec(text) ?? []
  if (match === undefined) return /\d{4} \d\d:\d\d:\d\d (GMT|UTC|[+-]\d{4})$/.test(text) ? Date.parse(text) / 1000 : NaN
  if (zone === undefined && /[a-z]$/i.test(text)) return NaN // abbreviations such as CST are ambiguous
  const iso = `${year ?? ''}-${month ?? ''}-${date ?? ''}T${clock.replace(/^\d:/, '0$&')}`
  const wall = Date.parse(`${iso}Z`) / 1000
  if (new Date(wall * 1000).getUTCDate() !== Number(date)) return NaN // such as February 30
  if (zone === undefined) return fromWallClock(wall, near)
  return /^[+-]/.test(zone) ? Date.parse(iso + zone.replace(/(\d\d):?(\d\d)/, '$1:$2')) / 1000 : wall
}

/** Returns the texts of the From and To fields for a span. */
export const formatRange = ({ range, end, from }: Span): [string, string] =>
  end === null ? [from?.text ?? `now-${duration(range)}`, 'now'] : [formatTime(end - range), formatTime(end)]

/** Parses the From and To fields, which were opened for the span `old`. It returns two Unix times or an error message. */
export function parseTimes(from: string, to: string, old: Span, now: number): [number, number] | string {
  const parse = (text: string, near: number, roundUp: boolean): number => {
    const bare = text.trim().replace(/^["']|["']$/g, '')
    return parseRelative(bare, now, roundUp) ?? parseAbsolute(bare, near)
  }
  const oldEnd = old.end ?? now
  const [start, end] = [parse(from, oldEnd - old.range, false), parse(to, oldEnd, true)]
  if (!(start > 0 && end > 0)) return `${start > 0 ? 'To' : 'From'} is not a valid time. Enter a time such as now-6h, ${formatTime(now)} or a Unix timestamp.`
  return end - start < leastRange ? `From must be at least ${leastRange} seconds before To.` : [start, end]
}

/** Like parseTimes, but returns a span, whose range is limited. */
export function parseRange(from: string, to: string, old: Span, now: number): Span | string {
  const live = to.trim() === 'now' && spanFrom(from.trim(), now)
  if (live && live.from) return live
  const times = parseTimes(from, to, old, now)
  return typeof times === 'string' ? times : { range: bounded(times[1] - times[0]), end: to.trim() === 'now' ? null : times[1] }
}

/** Moves a span by a fraction of its range. It becomes live when it reaches the current time. */
export function shiftSpan({ range, end }: Span, fraction: number, now: number): Span {
  const to = Math.round((end ?? now) + fraction * range)
  return { range, end: to >= now ? null : Math.max(to, range) }
}

/** Multiplies the range of a span by a factor, around its center. A live span stays live. */
export function zoomSpan({ range, end }: Span, factor: number, now: number): Span {
  const next = bounded(Math.round(range * factor))
  return end === null ? { range: next, end } : shiftSpan({ range: next, end }, (next - range) / 2 / next, now)
}
