/** A period during which an alert fired, in Unix seconds. */
export interface Period { from: number, to: number }

/**
 * Returns a query for the history of the alerts that match. It has a value for each step in which an
 * alert fired: the time when the alert became pending, or 1 if that was not recorded.
 */
export function historyQuery(matchers: string[], step: number): string {
  const fired = `max without (alertstate) (max_over_time(ALERTS{${[...matchers, 'alertstate="firing"'].join(',')}}[${step}s]))`
  return `(min_over_time(ALERTS_FOR_STATE{${matchers.join(',')}}[${step}s]) and ${fired}) or ${fired}`
}

/**
 * Joins consecutive results of historyQuery. Each covers the step before it, but a period does not
 * start before the alert's pending period ended.
 */
export function periodsOf(values: [number, string][], step: number, pending: number): Period[] {
  const list: Period[] = []
  for (const [t, activeAt] of values) {
    const last = list.at(-1)
    if (last && t - step <= last.to + 0.001) last.to = t
    else list.push({ from: Math.min(t, Math.max(t - step, Number(activeAt) + pending)), to: t })
  }
  return list
}

/** Returns when a rule would have fired, given the evaluations at which its expression had a result. */
export function simulate(values: [number, string][], step: number, pending: number): Period[] {
  const runs: Period[] = []
  for (const [t] of values) {
    const last = runs.at(-1)
    if (last && t <= last.to + 0.001) last.to = t + step
    else runs.push({ from: t, to: t + step })
  }
  return runs.map(({ from, to }) => ({ from: from + Math.ceil(pending / step) * step, to })).filter(p => p.from < p.to)
}
