import { serverNow } from '../clock'

/** In the query fields of rules and SLOs, completion offers the names that had samples in the last day. */
export function completionSpan(): { start: number, end: number } {
  const end = Math.ceil(serverNow())
  return { start: end - 86400, end }
}
