/** A period during which an alert fired, in Unix seconds. */
export interface Period {
  from: number
  to: number
  endedWithoutData?: boolean
}

/**
 * Returns a query for the history of the alerts that match. It has a value for each step in which an
 * alert fired: the time when the alert became pending, or 1 if that was not recorded.
 */
export function historyQuery(matchers: string[], step: number): string {
  const fired = `max without (alertstate) (max_over_time(ALERTS{${[...matchers, 'alertstate="firing"'].join(',')}}[${step}s]))`
  return `(min_over_time(ALERTS_FOR_STATE{${matchers.join(',')}}[${step}s]) and ${fired}) or ${fired}`
}

/** Returns a query for the time of the last firing sample in each step. It looks for samples once per resolution. */
export const lastFiringQuery = (matchers: string[], step: number, resolution: number): string =>
  `max_over_time(timestamp(ALERTS{${[...matchers, 'alertstate="firing"'].join(',')}})[${step}s:${resolution}s])`

/**
 * Moves the end of each period from the end of its step to the evaluation after its last sample. lastSamples is the result of
 * lastFiringQuery. It can miss an alert that fired for less than the resolution.
 */
export function withExactEnds(list: Period[], lastSamples: [number, string][], step: number, resolution: number, interval: number): Period[] {
  const byStep = new Map(lastSamples)
  return list.map(({ from, to }) => {
    const end = Math.max(from, to - step, Number(byStep.get(to) ?? from)) + interval
    return { from, to: end + resolution > to ? to : end }
  })
}

/** Returns a query that has a value for each step in which an alert ended because its data was missing. */
export const noDataQuery = (matchers: string[], step: number): string => `max_over_time(ALERTS_NO_DATA{${matchers.join(',')}}[${step}s])`

/** Marks the last period that has ended by each result of noDataQuery. The end of a period can be one step early or late. */
export function withNoDataEnds(list: Period[], ends: [number, string][], step: number): Period[] {
  const ended = new Set(ends.map(([t]) => list.findLast(p => p.from < t && p.to <= t + step)))
  return list.map(p => ended.has(p) ? { ...p, endedWithoutData: true } : p)
}

/** Adds a period to a sorted list, and merges it with those that it touches. */
export function withPeriod(list: Period[], { from, to }: Period): Period[] {
  const touched = list.filter(p => p.to + 0.001 >= from)
  return [...list.slice(0, list.length - touched.length), { from: Math.min(from, touched[0]?.from ?? from), to: Math.max(to, touched.at(-1)?.to ?? to) }]
}

/**
 * Joins the results of historyQuery. A period starts when the alert's pending period ended, which can be minutes before
 * its first sample: rules write no series in their first evaluations after a restart. If that time is unknown, as it is
 * when pending is undefined, a result covers the step before it.
 */
export function periodsOf(values: [number, string][], step: number, pending: number | undefined): Period[] {
  return values.reduce((list: Period[], [t, value]) => {
    const activeAt = Number(value)
    return withPeriod(list, { from: Math.min(t, activeAt > 1 && pending !== undefined ? activeAt + pending : Math.max(t - step, activeAt)), to: t })
  }, [])
}

/** Returns when a rule would have fired, given the evaluations at which its expression had a result. Durations are in seconds. */
export function simulate(values: [number, string][], step: number, pending: number, keepFiring = 0): Period[] {
  const wholeSteps = (seconds: number): number => Math.ceil(seconds / step) * step
  const endOf = (run: Period): number => run.from < run.to ? run.to + wholeSteps(keepFiring) : run.to
  const runs: Period[] = [] // from is the end of the pending period, so it can be after to
  for (const [t] of values) {
    const last = runs.at(-1)
    if (last && t <= endOf(last) + 0.001) last.to = t + step
    else runs.push({ from: t + wholeSteps(pending), to: t + step })
  }
  return runs.filter(run => run.from < run.to).map(run => ({ from: run.from, to: endOf(run) }))
}
