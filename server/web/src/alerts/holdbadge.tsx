import type { JSX } from 'preact'
import { ago } from '../parts'
import { explainHold, type Hold } from './hold'

/** Marks a held alert. The sender comes last, because a long one is truncated. */
export function HoldBadge({ hold, state }: { hold: Hold, state: string }): JSX.Element {
  return <span class="badge held" title={explainHold(hold, state)}>
    held for {ago(hold.since)}
    {hold.by !== null && <span class="sender"> by {hold.by}</span>}
  </span>
}
