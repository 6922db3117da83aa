import type { JSX } from 'preact'
import { serverNow } from '../clock'
import { duration } from '../format'
import { ago } from '../parts'
import { endedWithoutData, explainHold, type Hold } from './hold'

/** Returns the time until t, rounded up to a minute. */
const remaining = (t: number): string => duration(Math.max(1, Math.ceil((t - serverNow()) / 60)) * 60)

/** Marks an alert that has ended without evidence of a recovery. */
export const NoDataBadge = (): JSX.Element => <span class="badge held" title={endedWithoutData}>ended without data</span>

/** Marks a held alert. The sender comes last, because a long one is truncated. */
export function HoldBadge({ hold, state }: { hold: Hold, state: string }): JSX.Element {
  return <span class="badge held" title={explainHold(hold, state)}>
    {hold.silentSince === undefined ? `held for ${ago(hold.since)}` : `held, no data for ${ago(hold.silentSince)}`}
    {hold.until !== undefined && `, ends in ${remaining(hold.until)}`}
    {hold.by !== null && <span class="sender"> · {hold.by}</span>}
  </span>
}
