import { useEffect, useMemo, useState } from 'preact/hooks'
import { serverNow } from '../clock'
import { uses } from './variables'

const [minPeriod, maxPeriod] = [5, 300] // seconds

/**
 * Returns the value of $__to for a live view, in Unix seconds. It advances once per step, but only if a part of a
 * dashboard uses $__from or $__to, because its queries then run again for the whole time range.
 */
export function useNow(part: unknown, live: boolean, step: number): number {
  const used = useMemo(() => ['__from', '__to'].some(name => uses(JSON.stringify(part), name)), [part])
  const period = live && used ? Math.min(Math.max(step, minPeriod), maxPeriod) : 0
  const [ticks, setTicks] = useState(0)
  useEffect(() => {
    if (period === 0) return undefined
    const timer = setInterval(() => document.hidden || setTicks(n => n + 1), 1000 * period)
    return () => clearInterval(timer)
  }, [period])
  return useMemo(() => Math.floor(serverNow()), [ticks, period])
}
