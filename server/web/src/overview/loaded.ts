import { useEffect, useState } from 'preact/hooks'
import { serverNow } from '../clock'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { Span } from '../span'
import type { Period } from './cost'

const retryPause = 10_000 // ms
const backoff = 4 // minimum pause, as a multiple of the time that loading took

interface Loader<T> {
  load: (period: Period, signal: AbortSignal) => Promise<T>
  pause: (value: T) => number // ms until the value is loaded again
}

/**
 * Keeps a value up to date that requires several requests about a time range; usePolled does that for a single request.
 * It loads the value again when the key changes, and waits while the loader is null. The previous value stays in the meantime.
 */
export function useLoaded<T>(loader: Loader<T> | null, span: Span, key: string): { value: T | null, error: string } {
  const session = useSession()
  const [state, set] = useState<{ value: T | null, error: string }>({ value: null, error: '' })

  useEffect(() => {
    if (!loader || session.denied) return undefined
    const abort = new AbortController()
    let timer = 0

    const refresh = async (): Promise<void> => {
      const started = performance.now()
      const end = span.end ?? Math.ceil(serverNow())
      let pause = retryPause
      try {
        const value = await loader.load({ start: end - span.range, end }, abort.signal)
        if (abort.signal.aborted) return
        set({ value, error: '' })
        pause = loader.pause(value)
      } catch (e) {
        if (abort.signal.aborted) return
        session.judge(e)
        set(old => ({ ...old, error: errorMessage(e) }))
      }
      schedule(Math.max(pause, backoff * (performance.now() - started)))
    }
    const schedule = (pause: number): void => {
      timer = setTimeout(() => document.hidden ? schedule(retryPause) : void refresh(), pause)
    }

    void refresh()
    return () => {
      abort.abort()
      clearTimeout(timer)
    }
  }, [key, loader === null, span.from?.time ?? span.range, span.end, session.denied])
  return state
}
