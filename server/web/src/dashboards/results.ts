import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks'
import { Queries } from '../queries'
import { useSession } from '../session'
import type { Span } from '../span'
import { defaultInterval, selectorsOf, useScrapeInterval } from './interval'
import type { Panel } from './model'
import { timingOf } from './timing'
import { queryOf, withTimes, type Scope } from './variables'

/** What all panels of a dashboard share. */
export interface Board {
  span: Span
  interval: number // scrape interval in seconds; 0: detect it from the data
  opened: number // Unix time; what $__to is while the page is live
  scope: Scope
}

const instant = (p: Panel): boolean => p.type === 'table' || (p.queries ?? []).every(q => q.instant)

/** Returns the expanded queries of a panel that depend on the scrape interval, directly or through an interval variable. */
function queriesWithInterval(panel: Panel, { scope, span, opened }: Board): string[] {
  const expand = (expr: string, interval: number): string => queryOf(expr, withTimes(scope, span, interval, interval, opened))
  return (panel.queries ?? []).flatMap(q => {
    const expr = expand(q.expr, defaultInterval)
    return q.hidden || expr === expand(q.expr, 2 * defaultInterval) ? [] : [expr]
  })
}

/** The results of a panel's queries: live, or of a time that is past. They are asked for while the panel is near the screen. */
export function useResults(panel: Panel, board: Board, pixels: number, near: boolean): { queries: Queries, scope: Scope } {
  const session = useSession()
  const [, redraw] = useState(0)
  const queries = useMemo(() => new Queries(session, () => redraw(n => n + 1)), [])
  useEffect(() => () => queries.close(), [queries])

  const { opened } = board
  const selectors = useMemo(() => board.interval > 0 ? [] : selectorsOf(queriesWithInterval(panel, board)), [panel, board.interval, board.scope])
  const detected = useScrapeInterval(session, selectors, board.span, near)
  const active = near && detected !== null
  const { span, step, interval } = timingOf(panel, board.span, board.interval > 0 ? board.interval : detected ?? defaultInterval, pixels, board.scope)
  const scope = useMemo(() => withTimes(board.scope, span, step, interval, opened), [board.scope, span.range, span.end, step, interval, opened])
  const now = instant(panel)
  const exprs = (panel.queries ?? []).map(q => q.hidden ? '' : queryOf(q.expr, scope))
  const every = now && !exprs.some(e => e.includes(`[${scope.get('__range')?.values[0] ?? ''}`)) ? interval : step * (panel.stepFactor ?? 1) // a long window moves slowly
  useLayoutEffect(() => {
    if (active) queries.show(exprs, now ? { range: every, end: span.end } : span, every)
    else queries.show([], span, every)
  }, [queries, active, now, every, span.range, span.end, ...exprs.length === 0 ? [''] : [exprs.join('\n')]])
  return { queries, scope }
}
