import type { Match, Search } from './regex'
import workerURL from './regexworker?worker&url'

const timeout = 3 // seconds

interface TrustedTypes { createPolicy: (name: string, rules: { createScriptURL: () => string }) => { createScriptURL: (url: string) => string } }

// The Content Security Policy requires a trusted type. This policy can produce only one URL.
const trustedURL = (globalThis as { trustedTypes?: TrustedTypes }).trustedTypes?.createPolicy('regex', { createScriptURL: () => workerURL }).createScriptURL('') ?? workerURL

/** Runs findMatches in a worker. A regex that backtracks can run for hours, and only a worker can be terminated. */
export function search(request: Search, signal?: AbortSignal): Promise<Match[][]> {
  signal?.throwIfAborted()
  const worker = new Worker(trustedURL)
  const finished = new AbortController()
  let timer = 0
  return new Promise<Match[][]>((resolve, reject) => {
    worker.onmessage = ({ data }: MessageEvent<Match[][] | null>) => {
      if (data) resolve(data)
      else timer = setTimeout(() => reject(new SyntaxError(`the regex did not finish within ${timeout} seconds. Remove nested repetitions, such as (a+)+.`)), 1000 * timeout)
    }
    worker.onerror = () => reject(new Error('failed to run the script that applies regexes. Reload the page.'))
    signal?.addEventListener('abort', () => reject(new DOMException('canceled', 'AbortError')), { signal: finished.signal })
    worker.postMessage(request)
  }).finally(() => {
    clearTimeout(timer)
    finished.abort()
    worker.terminate()
  })
}
