import { day, stepTimes } from '../calendar'
import { duration } from '../format'
import { exactIncrease } from '../promql'
import type { TimedQuery } from '../queries'
import type { Span } from '../span'
import { queryOf, uses, type Scope } from './variables'

/** The times at which a panel evaluates its queries, in seconds. */
export interface Points {
  span: Span
  step: number | null // null unless the points are $__interval apart
  localDays: boolean
}

/**
 * Returns a timed query if an expression has exact totals, whose windows must neither overlap nor leave gaps.
 * $__interval then reaches back to the previous point, and the latest $__range to the start of a growing time range.
 */
export function timedQuery(expr: string, scope: Scope, { span, step, localDays }: Points): TimedQuery | undefined {
  if (!expr.includes(exactIncrease)) return undefined

  const at = (t: number, isLatest: boolean): string => {
    const own = new Map(scope)
    const set = (name: string, seconds: number): void => {
      const values = [duration(seconds)]
      own.set(name, { values, shown: values })
    }

    const previous = step === null ? undefined : stepTimes(t - 2 * step, t, step, localDays && step % day === 0).findLast(p => p < t)
    if (previous !== undefined) set('__interval', Math.max(1, t - previous))
    if (isLatest && span.from && span.end === null) set('__range', t - span.from.time)
    return queryOf(expr, own)
  }
  return { at, adjacent: step !== null && uses(expr, '__interval') }
}
