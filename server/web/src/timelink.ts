import { putSpan, type Span } from './span'
import { parseRange } from './timeinput'
import { linkTo, parseView } from './view'

/** Parses Grafana's from and to parameters. It returns null if there are none, and an error message if they are invalid. */
export function linkedSpan(p: URLSearchParams, now: number): Span | string | null {
  return p.has('from') || p.has('to') ? parseRange(p.get('from') ?? '', p.get('to') ?? 'now', { range: 0, end: null }, now) : null
}

/** Returns the address with the view's own time parameters instead of from and to, or null if it needs no change. */
export function withOwnTimes(url: URL, isExplore: boolean, now: number): string | null {
  const p = new URLSearchParams(url.search)
  const span = linkedSpan(p, now)
  if (span === null || typeof span === 'string' || span.from) return null
  if (isExplore) return linkTo({ ...parseView(p), ...span })
  putSpan(p, span)
  return `${url.pathname.slice(1)}?${p.toString()}`
}
