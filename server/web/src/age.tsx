import type { JSX } from 'preact'
import { serverNow } from './clock'
import { time } from './format'
import { ago } from './parts'
import type { Queries } from './queries'
import { useReportStale } from './stale'
import { useTick } from './tick'

const maxFreshAge = 120 // seconds

/** Shows the age of the values of a live view if they are not current. */
export function Age({ of: queries }: { of: Queries }): JSX.Element | null {
  useTick(5000)
  const at = queries.valuesTime()
  const isLate = at !== undefined && queries.hasLatePoll()
  useReportStale(isLate ? at : null)

  if (at === undefined || !isLate && serverNow() - at <= maxFreshAge) return null
  return <p class="note">Values as of {time(at)} ({ago(at)} ago)</p>
}
