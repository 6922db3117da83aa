import type { JSX } from 'preact'
import { duration, time } from '../format'
import type { Polled } from '../polled'
import { amountText, isComplete, unmatchedOf, windowText, type Coverage } from './coveragetext'
import { useCurrent } from './current'

export type { Coverage }

/** Loads how much of the last windowSeconds has data for the selectors of an expression. An empty expression sends no request. */
export const useCoverage = (expr: string, windowSeconds: number): Polled<Coverage> =>
  useCurrent<Coverage>(expr.trim() === '' ? '' : 'query_coverage', { query: expr, window: duration(windowSeconds) })

/** States how much history a preview had, and flags the selectors that match nothing. */
export function CoverageNote({ of }: { of: Coverage }): JSX.Element {
  const shortest = of.selectors.find(s => s.history_seconds > 0 && s.history_seconds === of.history_seconds)
  return <div class="coverage">
    {unmatchedOf(of).map(s => <p key={s} class="warning"><code>{s}</code> matches no series in {windowText(of)}. Check the metric name and the label values.</p>)}
    {shortest && (isComplete(of)
      ? <p class="note">This preview has data for all of {windowText(of)}.</p>
      : <p class="warning">
          This preview has only {amountText(of.history_seconds)} of history in {windowText(of)}:{' '}
          <code>{shortest.selector}</code> has data between {time(shortest.first ?? 0)} and {time(shortest.last ?? 0)}.
        </p>)}
  </div>
}
