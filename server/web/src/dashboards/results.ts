import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks'
import { defaultInterval } from '../interval'
import { Queries } from '../queries'
import { useSession } from '../session'
import { anchoredEnd, useGrowth, type Span } from '../span'
import { showsExtremes, showsStatistics } from './looks'
import type { Panel } from './model'
import { useNow } from './now'
import { useScrapeInterval, type Board } from './scrape'
import { timingOf } from './timing'
import { timedQuery } from './totals'
import { queryOf, withTimes, type Scope } from './variables'

/** Reports whether a panel loads only the values at the end of the time range. */
export const isInstant = (p: Panel): boolean => p.type === 'table' || (p.queries ?? []).every(q => q.instant)

const maxStepWithoutBand = 60 // seconds; bands would add queries and redraws to most small panels of an hour

const drawsBars = (p: Panel): boolean => p.type === 'graph' && [p, ...p.overrides ?? []].some(looks => looks.draw === 'bars')

/** The results of a panel's queries: live, or of a time that is past. They are asked for while the panel is near the screen. */
export function useResults(panel: Panel, board: Board, pixels: number, near: boolean): { queries: Queries, scope: Scope, span: Span } {
  const session = useSession()
  const [, redraw] = useState(0)
  const queries = useMemo(() => new Queries(session, () => redraw(n => n + 1)), [])
  useEffect(() => () => queries.close(), [queries])

  const templates = (panel.queries ?? []).filter(q => !q.hidden).map(q => q.expr)
  const ownSpan = timingOf(panel, board.span, defaultInterval, pixels, board.scope).span // does not depend on the interval
  const detected = useScrapeInterval(templates, { ...board, span: ownSpan }, near)
  useGrowth(near ? panel.from : undefined)
  const active = near && detected !== null
  const { span, step, interval } = timingOf(panel, board.span, detected ?? defaultInterval, pixels, board.scope)
  const to = useNow(panel, near && span.end === null, isInstant(panel) ? interval : step)
  const scope = useMemo(() => withTimes(board.scope, span, step, interval, to), [board.scope, span.range, span.end, span.from?.time, step, interval, to])
  const now = isInstant(panel)
  const exprs = (panel.queries ?? []).map(q => q.hidden ? '' : queryOf(q.expr, scope))
  const every = now && !exprs.some(e => e.includes(`[${scope.get('__range')?.values[0] ?? ''}`)) ? interval : step * (panel.stepFactor ?? 1) // a long window moves slowly
  const points = { span, step: !now && every === step ? step : null, localDays: drawsBars(panel) }
  const timed = (panel.queries ?? []).map(q => timedQuery(q.expr, scope, points))
  const options = { timed, until: anchoredEnd(span, templates), instant: now, localDays: drawsBars(panel), statistics: !now && showsStatistics(panel), extremes: !now && (panel.type === 'graph' && !panel.stack && (panel.draw ?? 'lines') === 'lines' && every > maxStepWithoutBand || showsExtremes(panel)) }
  useLayoutEffect(() => {
    if (active) queries.show(exprs, now ? { range: every, end: span.end } : span, every, options)
    else queries.show([], span, every)
  }, [queries, active, now, options.until, options.localDays, options.extremes, options.statistics, every, span.range, span.end, span.from?.time, ...exprs.length === 0 ? [''] : [exprs.join('\n')]])
  return { queries, scope, span }
}
