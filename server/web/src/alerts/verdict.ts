import { plural } from '../format'
import { amountText, historyText, unmatchedOf, type Coverage } from './coveragetext'

/** The result of evaluating an alerting rule over the last seven days. */
export interface Evidence {
  alerts: number
  series: number // that had an alert
  pending: number // the pending period in seconds
  coverage: Coverage | null // null: unknown
  tested: number | null // the seconds for which all operands of the rule had values; null: unknown
  truncated: boolean // only some series were evaluated
}

const minHistory = 3600 // seconds

/** Summarizes a preview. It reports that a rule would not have fired only if the data could have made it fire. */
export function verdictOf({ alerts, series, pending, coverage, tested, truncated }: Evidence): string {
  if (alerts > 0) return `Would have fired ${alerts === 1 ? 'once' : plural(alerts, 'time')} in the last 7 days, for ${plural(series, 'series', 'series')}.`
  const unknown = (reason: string): string => `Cannot determine whether it would have fired: ${reason}.`
  if (!coverage) return unknown('the history of its series is unknown')
  if (unmatchedOf(coverage).length > 0) return unknown('a selector matches no series')
  const required = Math.min(Math.max(minHistory, 2 * pending), coverage.window_seconds)
  if (coverage.history_seconds < required || pending >= coverage.window_seconds) return unknown('there is not enough history')
  if (tested === null) return unknown('the values of the query are unknown')
  if (tested === 0) return unknown('the query has no values to test')
  if (tested < required) return unknown(`the query has values for only ${amountText(tested)}`)
  if (truncated) return unknown('too many series met the condition')
  return `Would not have fired in ${historyText({ ...coverage, history_seconds: Math.min(coverage.history_seconds, tested) })}.`
}
