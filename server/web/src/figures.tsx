import type { JSX } from 'preact'
import { day } from './calendar'
import { serverNow } from './clock'
import { duration, gapsIn, short, time } from './format'
import { maxEndedStep } from './lastsample'
import type { Ended, Row } from './result'

/** Formats a time as an age, to the minute, or as a date if it is more than a day ago. */
function ageOrDate(t: number): string {
  const age = Math.max(0, serverNow() - t)
  if (age >= day) return `at ${time(t)}`
  return `${duration(age < 60 ? age : age - age % 60)} ago`
}

/** Describes when a series ended. If its last sample is unknown, the text refers to its last value, which can be later because of the lookback. */
export function endedText({ after, before, sample }: Ended): string {
  if (sample !== undefined) return `ended ${ageOrDate(sample)}`
  return before - after <= maxEndedStep ? `last value ${ageOrDate(after)}` : `last value after ${time(after)}`
}

/** Marks a series that has ended. */
export const EndedNote = ({ row: { ended } }: { row: Row }): JSX.Element | null =>
  ended ? <i class="ended" title={ended.sample === undefined ? `No value since ${time(ended.after)}` : `Last sample at ${time(ended.sample)}`}>{endedText(ended)}</i> : null

/** Describes the samples between a point and the previous one, or returns '' if they are unknown. */
export function bandText({ band, unit }: Row, index: number): string {
  const [low = null, high = null] = [band?.low[index], band?.high[index]]
  const gap = gapsIn([low, high])(low)
  return low === null || high === null ? '' : `min ${short(low, unit, undefined, gap)}, max ${short(high, unit, undefined, gap)}`
}
