import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { serverNow } from './clock'
import { time } from './format'
import { ago } from './parts'
import type { Frame } from './result'

const maxFreshAge = 120 // seconds

/** Shows the age of a live frame if its newest values are not current. */
export function Age({ frame }: { frame: Frame }): JSX.Element | null {
  const [, tick] = useState(0)
  useEffect(() => {
    const timer = setInterval(() => tick(n => n + 1), 30_000)
    return () => clearInterval(timer)
  }, [])
  const at = frame.times.at(-1)
  if (at === undefined || frame.rows.length === 0 || serverNow() - at <= maxFreshAge) return null
  return <p class="note">Values as of {time(at)} ({ago(at)} ago)</p>
}
