import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { exactProps } from '../copy'
import type { Alert } from './rules'
import { thresholdOf, valueText } from './value'

/** The value of an alert, followed by the threshold that it has passed. It is empty for a resolved alert. */
export function AlertValue({ of: { value, unit, from } }: { of: Alert }): JSX.Element {
  const query = from?.rule.query ?? ''
  const threshold = useMemo(() => thresholdOf(query), [query])
  if (value === null) return <span class="value" />

  // "0 == 0" would add nothing.
  const shown = threshold?.sign === '==' ? null : threshold
  const gap = Math.abs(value - (shown?.limit ?? Infinity)) || Infinity
  return <span class="value alert-value">
    <span {...exactProps(value)}>{valueText(value, unit, gap)}</span>
    {shown && <i> {shown.sign} {valueText(shown.limit, unit, gap)}</i>}
  </span>
}
