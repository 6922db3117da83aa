import { useEffect, useMemo, useState } from 'preact/hooks'
import { serverNow } from '../clock'
import { defaultInterval, detectIn, detectSparseHistory, selectorsOf } from '../interval'
import { useSession } from '../session'
import type { Span } from '../span'
import { queryOf, withTimes, type Scope } from './variables'

/** What all panels of a dashboard share. */
export interface Board {
  span: Span
  interval: number // scrape interval in seconds; 0: detect it from the data
  scope: Scope
}

const retryDelay = 30_000 // ms
const historyDelay = 1000 // ms, so that the check of older samples does not slow down the first result or typing

/** Returns the expanded queries that depend on the scrape interval, directly or through an interval variable. */
function queriesWithInterval(exprs: string[], { scope, span }: Board): string[] {
  const expand = (expr: string, interval: number): string => queryOf(expr, withTimes(scope, span, interval, interval, serverNow()))
  return exprs.flatMap(expr => {
    const expanded = expand(expr, defaultInterval)
    return expanded === expand(expr, 2 * defaultInterval) ? [] : [expanded]
  })
}

/** Returns the scrape interval of older samples in a span if they are sparser than the current interval, and otherwise 0. */
function useOlderInterval(selectors: string[], span: Span | undefined, current: number | null, enabled: boolean): number {
  const { server } = useSession()
  const [older, set] = useState(0)
  useEffect(() => {
    if (!enabled || !span || current === null || selectors.length === 0) return undefined
    const abort = new AbortController()
    const timer = setTimeout(() => {
      // A selector that fails here also fails in the panel's query, which shows the error.
      detectSparseHistory(server, selectors, span, current, abort.signal).then(set, () => undefined)
    }, historyDelay)
    return () => {
      abort.abort()
      clearTimeout(timer)
    }
  }, [selectors.join('\n'), span?.from?.time ?? span?.range, span?.end, current, enabled]) // a span that grows gains no history
  return older
}

/** Returns the scrape interval for some queries in seconds: the dashboard's setting, or else the longest one in the time range. It is null until the first detection has finished. */
export function useScrapeInterval(exprs: string[], board: Board | null, enabled: boolean): number | null {
  const { server } = useSession()
  const [interval, set] = useState<number | null>(null)
  const selectors = useMemo(() => board?.interval === 0 ? selectorsOf(queriesWithInterval(exprs, board)) : [], [exprs.join('\n'), board?.interval, board?.scope])
  const span = board?.span
  useEffect(() => {
    if (!enabled || !span || selectors.length === 0) return undefined
    const abort = new AbortController()
    let timer = 0
    const run = async (delay: number): Promise<void> => {
      const found = await detectIn(server, selectors, span, abort.signal)
      if (abort.signal.aborted) return
      set(old => found > 0 ? Math.max(found, defaultInterval) : old ?? defaultInterval)
      if (found === 0 && span.end === null) timer = setTimeout(() => void run(Math.min(2 * delay, 10 * retryDelay)), delay) // a new target needs two scrapes
    }
    void run(retryDelay)
    return () => {
      abort.abort()
      clearTimeout(timer)
    }
  }, [selectors.join('\n'), span?.range, span?.end, enabled])
  const older = useOlderInterval(selectors, span, interval, enabled)
  if (board && board.interval > 0) return board.interval
  if (selectors.length === 0) return defaultInterval
  return interval === null ? null : Math.max(interval, older)
}
