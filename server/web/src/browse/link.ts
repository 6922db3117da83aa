import { putSpan, type Span } from '../span'

/** Returns the URL of the Metrics view with some parameters changed. An empty value removes the parameter. */
export function browseLink(params: URLSearchParams, change: Record<string, string>): string {
  const next = new URLSearchParams(params)
  for (const [name, value] of Object.entries(change)) {
    if (value === '') next.delete(name)
    else next.set(name, value)
  }
  return next.size > 0 ? `browse?${next.toString()}` : 'browse'
}

/** Returns the URL of the Metrics view with another time range. */
export function spanLink(params: URLSearchParams, span: Span): string {
  const next = new URLSearchParams(params)
  putSpan(next, span)
  return browseLink(next, {})
}
