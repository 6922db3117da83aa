import { useMemo } from 'preact/hooks'
import { useNow } from './dashboards/now'
import { useScrapeInterval, type Board } from './dashboards/scrape'
import { fill, withTimes } from './dashboards/variables'
import { defaultInterval } from './interval'
import type { View } from './view'

/** The variables that the editor of Explore completes. */
export const exploreVariables = ['__interval', '__rate_interval', '__range']

/** Returns the queries of Explore with their built-in variables replaced. A query is empty until the scrape interval that it requires is known. */
export function useExpanded(view: View, step: number): string[] {
  const board = useMemo((): Board => ({ span: view, interval: 0, scope: new Map() }), [view.range, view.end])
  const detected = useScrapeInterval(view.queries, board, true)
  const to = useNow(view.queries, view.end === null, step)
  return useMemo(() => view.queries.map(query => {
    if (detected === null && /\$\{?__(rate_)?interval/.test(query)) return ''
    const interval = detected ?? defaultInterval
    return fill(query, withTimes(board.scope, view, Math.max(step, interval), interval, to))
  }), [view, step, detected, to])
}
