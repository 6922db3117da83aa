/** Returns a query for the history of a recorded series. read converts a selector to an expression, such as a range function. */
export type History = (metric: string, read?: (selector: string) => string) => string

const errorRatio = 'slo:sli_error:ratio_rate5m'

/** The interval in seconds at which the server records the error ratio over 5 minutes. */
const recordingInterval = 30

/**
 * Returns the seconds until an error budget is exhausted at a burn rate, or null if it lasts for another window. It assumes a
 * constant rate of events, and that no errors leave the window in the meantime. history is the part of the window that has data.
 */
export function timeToExhaustion(left: number, burnRate: number, window: number, history: number): number | null {
  if (left <= 0) return 0
  if (burnRate <= 0) return null
  // Until the window is full, new events also add to the budget.
  const whileFilling = burnRate > 1 ? left * history / (burnRate - 1) : Infinity
  const seconds = history + whileFilling <= window ? whileFilling : (window - (1 - left) * history) / burnRate
  return seconds < window ? seconds : null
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
