import { plural } from '../format'

/** Returns a query for the history of a recorded series. read converts a selector to an expression, such as a range function. */
export type History = (metric: string, read?: (selector: string) => string) => string

const errorRatio = 'slo:sli_error:ratio_rate5m'

/** The interval in seconds at which the server records the error ratio over 5 minutes. */
const recordingInterval = 30

/** The server's estimate of when an error budget runs out at the rate of the last hour. */
export type Exhaustion =
  { state: 'running_out', seconds: number, time: string } | { state: 'not_running_out' | 'exhausted' } | { state: 'insufficient_data', reason: string }

/** Formats the time until a budget runs out, with no more precision than an estimate has. */
export function timeLeftText(seconds: number): string {
  if (seconds < 60) return 'in less than a minute'
  const [size, unit] = seconds >= 2 * 86400 ? [86400, 'day'] : seconds >= 2 * 3600 ? [3600, 'hour'] : [60, 'minute']
  return `in about ${plural(Math.round(seconds / size), unit)}`
}

/** Formats a success rate. It rounds down, so that a missed target never looks met, but ignores floating-point error. */
export const percentText = (ratio: number): string => `${(Math.floor(ratio * 1e5 + 1e-7) / 1e3).toLocaleString('en')} %`

/** A period in which the burn rate was above 1. */
export interface Incident { from: number, to: number, burnRate: number, spent: number }

/** Returns the query for the average burn rate in each step. */
export const burnQuery = (history: History, budget: number, step: number): string => `(${history(errorRatio, s => `avg_over_time(${s}[${step}s])`)}) / ${budget}`

/** Returns the query for the seconds of each step that have an error ratio. The current step has only some. */
export const recordedQuery = (history: History, step: number): string => `(${history(errorRatio, s => `count_over_time(${s}[${step}s])`)}) * ${recordingInterval}`

type Values = [number, string][]

/**
 * Finds the incidents in the results of burnQuery and recordedQuery, the most expensive first. spent is a fraction of the budget.
 * Each step is weighted by its rate of events or, if eventRates is empty, by its part of the history.
 */
export function incidentsOf(burnRates: Values, recorded: Values, eventRates: Values, step: number, history: number): Incident[] {
  const recordedByStep = new Map(recorded)
  const eventsByStep = new Map(eventRates.map(([t, text]) => [t, Number(text) || 0]))
  const allEvents = [...eventsByStep.values()].reduce((sum, rate) => sum + rate, 0)
  const incidents: Incident[] = []
  let weights = 0 // of the last incident
  for (const [to, text] of burnRates) {
    const rate = Number(text)
    if (!(rate > 1)) continue
    let incident = incidents.at(-1)
    if (incident?.to !== to - step) {
      incident = { from: to - step, to, burnRate: rate, spent: 0 }
      incidents.push(incident)
      weights = 0
    }
    const length = Math.min(step, Number(recordedByStep.get(to) ?? recordingInterval))
    const weight = allEvents > 0 ? (eventsByStep.get(to) ?? 0) / allEvents : length / history
    weights += weight
    incident.to = to
    incident.spent += rate * weight
    if (weights > 0) incident.burnRate = incident.spent / weights
  }
  return incidents.sort((a, b) => b.spent - a.spent)
}
