import { createContext } from 'preact'
import { useContext, useLayoutEffect, useState } from 'preact/hooks'

/** Registers the Unix time of a value that is on the screen but is no longer current. It returns a function that removes it. */
type Report = (since: number) => () => void

export const ReportStale = createContext<Report>(() => () => undefined)

/** The time of the oldest stale value on the page, or null if all are current. The navigation bar shows it. */
export const StaleSince = createContext<number | null>(null)

/** Collects the stale values of a page, and returns the values of StaleSince and ReportStale. */
export function useStaleValues(): { since: number | null, report: Report } {
  const [values, setValues] = useState<{ since: number }[]>([])
  const [report] = useState((): Report => since => {
    const value = { since }
    setValues(all => [...all, value])
    return () => setValues(all => all.filter(v => v !== value))
  })
  return { since: values.length === 0 ? null : Math.min(...values.map(v => v.since)), report }
}

/** Reports a stale value to the page for as long as its time is not null. */
export function useReportStale(since: number | null): void {
  const report = useContext(ReportStale)
  useLayoutEffect(() => since === null ? undefined : report(since), [since])
}
