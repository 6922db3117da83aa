import { useEffect, useState } from 'preact/hooks'

/** Renders a component again at an interval in milliseconds, while it is active. */
export function useTick(interval: number, active = true): void {
  const [, tick] = useState(0)
  useEffect(() => {
    if (!active) return undefined
    const timer = setInterval(() => tick(n => n + 1), interval)
    return () => clearInterval(timer)
  }, [interval, active])
}
