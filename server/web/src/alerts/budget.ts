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

/** A period in which the burn rate was above 1. */
export interface Incident { from: number, to: number, burnRate: number, spent: number }

/** Returns the query for incidentsOf. errors selects the recorded error ratio over 5 minutes. */
export const burnQuery = (errors: string, budget: number, step: number): string =>
  `max(sum_over_time(${errors}[${step}s])) * ${recordingInterval} / ${step} / ${budget}`

/** Finds the incidents in the burn rates of steps, the most expensive first. spent is a fraction of the budget. */
export function incidentsOf(burnRates: [number, string][], step: number, history: number): Incident[] {
  const incidents: Incident[] = []
  for (const [to, text] of burnRates) {
    const rate = Number(text)
    if (!(rate > 1)) continue
    let incident = incidents.at(-1)
    if (incident?.to !== to - step) {
      incident = { from: to - step, to, burnRate: 0, spent: 0 }
      incidents.push(incident)
    }
    incident.to = to
    incident.spent += rate * step / history
    incident.burnRate = incident.spent * history / (to - incident.from)
  }
  return incidents.sort((a, b) => b.spent - a.spent)
}
