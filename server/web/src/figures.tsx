import type { JSX } from 'preact'
import { day } from './calendar'
import { serverNow } from './clock'
import { gapsIn, short, time } from './format'
import { ago } from './parts'
import type { Ended, Row } from './result'

/** Describes when a series ended. With long steps, only a lower bound is known. */
export const endedText = ({ after, before }: Ended): string =>
  before - after <= 60 && serverNow() - after < day ? `ended ${ago(after)} ago` : `ended after ${time(after)}`

/** Marks a series that has ended. */
export const EndedNote = ({ row: { ended } }: { row: Row }): JSX.Element | null =>
  ended ? <i class="ended" title={`No value since ${time(ended.after)}`}>{endedText(ended)}</i> : null

/** Describes the samples between a point and the previous one, or returns '' if they are unknown. */
export function bandText({ band, unit }: Row, index: number): string {
  const [low = null, high = null] = [band?.low[index], band?.high[index]]
  const gap = gapsIn([low, high])(low)
  return low === null || high === null ? '' : `min ${short(low, unit, undefined, gap)}, max ${short(high, unit, undefined, gap)}`
}
