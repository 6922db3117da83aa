import { useEffect, useMemo, useState } from 'preact/hooks'
import { serverNow } from '../clock'
import { defaultInterval, detectIn, selectorsOf } from '../interval'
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

/** Returns the expanded queries that depend on the scrape interval, directly or through an interval variable. */
function queriesWithInterval(exprs: string[], { scope, span }: Board): string[] {
  const expand = (expr: string, interval: number): string => queryOf(expr, withTimes(scope, span, interval, interval, serverNow()))
  return exprs.flatMap(expr => {
    const expanded = expand(expr, defaultInterval)
    return expanded === expand(expr, 2 * defaultInterval) ? [] : [expanded]
  })
}

/** Returns the scrape interval for some queries in seconds: the dashboard's setting, or else the detected one. It is null until the first detection has finished. */
export function useScrapeInterval(exprs: string[], board: Board | null, enabled: boolean): number | null {
  const { server, denied } = useSession()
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
  }, [selectors.join('\n'), span?.range, span?.end, enabled, denied])
  if (board && board.interval > 0) return board.interval
  return selectors.length === 0 ? defaultInterval : interval
}
