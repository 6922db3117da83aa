import { useEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { serverNow } from '../clock'
import { number } from '../result'
import { useSession } from '../session'
import { Spark } from '../spark'
import { glance, ignoreUsage, withType, type Found } from './queries'

const [range, step] = [3600, 60]

/** A small line of the last hour, asked for once it is on the screen. */
export function Preview({ metric }: { metric: Found }): JSX.Element {
  const { server } = useSession()
  const place = useRef<HTMLDivElement>(null)
  const [values, set] = useState<(number | null)[]>([])
  useEffect(() => {
    const abort = new AbortController()
    const ask = async (): Promise<void> => {
      const end = Math.floor(serverNow() / step) * step
      const typed = await withType(server, metric, serverNow(), abort.signal)
      const found = await server.ask('query_range', { query: glance(typed, undefined, ignoreUsage), start: String(end - range), end: String(end), step: String(step) }, abort.signal) as { result: { values?: [number, string][] }[] }
      const at = new Map(found.result[0]?.values)
      set(Array.from({ length: range / step + 1 }, (_, i) => number(at.get(end - range + i * step) ?? 'NaN')).map(v => Number.isNaN(v) ? null : v))
    }
    const seen = new IntersectionObserver(all => {
      if (!all.some(e => e.isIntersecting)) return
      seen.disconnect()
      ask().catch(() => undefined) // the metric itself tells what is wrong
    })
    if (place.current) seen.observe(place.current)
    return () => {
      seen.disconnect()
      abort.abort()
    }
  }, [metric.name])
  return <div class="preview" ref={place}><Spark values={values} /></div>
}
