import { plural } from '../format'
import { historyText, unmatchedOf, type Coverage } from './coveragetext'

/** The result of evaluating an alerting rule over the last seven days. */
export interface Evidence {
  alerts: number
  series: number // that had an alert
  pending: number // the pending period in seconds
  coverage: Coverage | null // null: unknown
  hasValues: boolean | null // whether the side that is compared with the threshold returned series; null: unknown
  truncated: boolean // only some series were evaluated
}

const minHistory = 3600 // seconds

/** Summarizes a preview. It reports that a rule would not have fired only if the data could have made it fire. */
export function verdictOf({ alerts, series, pending, coverage, hasValues, truncated }: Evidence): string {
  if (alerts > 0) return `Would have fired ${alerts === 1 ? 'once' : plural(alerts, 'time')} in the last 7 days, for ${plural(series, 'series', 'series')}.`
  const unknown = (reason: string): string => `Cannot determine whether it would have fired: ${reason}.`
  if (!coverage) return unknown('the history of its series is unknown')
  if (unmatchedOf(coverage).length > 0) return unknown('a selector matches no series')
  if (coverage.history_seconds < Math.min(Math.max(minHistory, 2 * pending), coverage.window_seconds) || pending >= coverage.window_seconds) return unknown('there is not enough history')
  if (hasValues === null) return unknown('the values of the query are unknown')
  if (!hasValues) return unknown('the query returns no series to compare with the threshold')
  if (truncated) return unknown('too many series met the condition')
  return `Would not have fired in ${historyText(coverage)}.`
}
