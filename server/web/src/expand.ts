import { useMemo } from 'preact/hooks'
import { useNow } from './dashboards/now'
import { useScrapeInterval, type Board } from './dashboards/scrape'
import { fill, withTimes, type Scope } from './dashboards/variables'
import { defaultInterval } from './interval'
import type { View } from './view'

/** The variables that the editor of Explore completes. */
export const exploreVariables = ['__interval', '__rate_interval', '__range']

const minRuleWindow = 300 // seconds

/**
 * Returns the queries of Explore with their built-in variables replaced. A query is empty until the scrape interval that it requires
 * is known. In forRules, the intervals do not depend on the time range, because a rule has none.
 */
export function useExpanded(view: View, step: number): { expanded: string[], forRules: string[] } {
  const board = useMemo((): Board => ({ span: view, interval: 0, scope: new Map() }), [view.range, view.end])
  const detected = useScrapeInterval(view.queries, board, true)
  const to = useNow(view.queries, view.end === null, step)
  return useMemo(() => {
    const interval = detected ?? defaultInterval
    const expand = (scope: Scope): string[] => view.queries.map(query => detected === null && /\$\{?__(rate_)?interval/.test(query) ? '' : fill(query, scope))
    return {
      expanded: expand(withTimes(board.scope, view, Math.max(step, interval), interval, to)),
      forRules: expand(withTimes(board.scope, view, Math.max(minRuleWindow, 4 * interval), 0, to)),
    }
  }, [view, step, detected, to])
}
