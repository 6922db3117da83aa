const pauseFactor = 20 // minimum pause after a repeated request, as a multiple of its duration
const maxSlowPause = 60_000 // ms; one slow response must not stop the updates for many minutes
const quotaPauses = [1, 1, 2, 2] // seconds before each repetition of a request that has exceeded a quota

/** Waits for a number of milliseconds, or until the signal is aborted. */
export function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise(resolve => {
    const wake = (): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', wake)
      resolve()
    }
    const timer = setTimeout(wake, signal.aborted ? 0 : ms)
    signal.addEventListener('abort', wake)
  })
}

/** Waits while the page is hidden. */
export const visible = (): Promise<unknown> => new Promise(requestAnimationFrame)

/** Waits between two requests: for a number of seconds, longer if the request that started at `begun` was slow, and while the page is hidden. */
export async function rest(seconds: number, begun: number, signal: AbortSignal): Promise<void> {
  await sleep(Math.max(1000 * seconds, Math.min(pauseFactor * (performance.now() - begun), maxSlowPause)), signal)
  await visible()
}

/**
 * Sends a request, and repeats it a few times while the response has the status 429. The panels of a page send their requests
 * together, which can exceed max-reads for a moment. Random pauses spread them out.
 */
export async function withinQuota<T extends { status: number } | null>(send: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (const seconds of quotaPauses) {
    const response = await send()
    if (response?.status !== 429) return response

    await sleep(1000 * seconds * (0.5 + Math.random()), signal)
  }
  return send()
}
