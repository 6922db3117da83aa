import { serverNow } from '../clock'
import { useLoaded, type Loaded } from '../polled'
import type { Span } from '../span'
import type { Period } from './cost'

interface Loader<T> {
  load: (period: Period, signal: AbortSignal) => Promise<T>
  pause: (value: T) => number // ms until the value is loaded again
}

/** Polls a value about a time range. It loads the value again when the key changes, and waits while the loader is null. */
export function useLoadedIn<T>(loader: Loader<T> | null, span: Span, key: string): Loaded<T> {
  const period = (): Period => {
    const end = span.end ?? Math.ceil(serverNow())
    return { start: end - span.range, end }
  }
  return useLoaded(loader && (signal => loader.load(period(), signal)), [key, span.from?.time ?? span.range, span.end], loader?.pause ?? 0)
}
