import { duration, plural } from '../format'

/** The response of /api/v1/query_coverage. A selector without history matches no series in the window. */
export interface Coverage {
  window_seconds: number
  history_seconds: number // the minimum of the selectors that match series
  selectors: { selector: string, history_seconds: number, first?: number, last?: number }[]
}

const [minute, hour, day] = [60, 3600, 86400]

/** The fraction of a window that must have data. The newest and the oldest scrape are never exactly at its ends. */
const completeFraction = 0.99

export const unmatchedOf = (c: Coverage): string[] => c.selectors.filter(s => s.history_seconds === 0).map(s => s.selector)

/** Reports whether the selectors that match series have data for the whole window. */
export const isComplete = (c: Coverage): boolean => c.history_seconds >= completeFraction * c.window_seconds

export const windowText = ({ window_seconds: s }: Coverage): string => `the last ${s > day && s % day === 0 ? plural(s / day, 'day') : duration(s)}`

/** Formats an amount of history. It rounds down, so that it never overstates it. */
export function amountText(seconds: number): string {
  const unit = seconds >= day ? hour : seconds >= minute ? minute : 1
  return duration(Math.floor(seconds / unit) * unit)
}

/** Names the time that a preview has evaluated, such as "the last 7 days" or "the 1h with data". */
export const historyText = (c: Coverage): string => isComplete(c) ? windowText(c) : `the ${amountText(c.history_seconds)} with data`
