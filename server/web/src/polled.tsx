import type { JSX } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { serverNow } from './clock'
import { time } from './format'
import { useServer } from './ruleview'
import { errorMessage, type Params, type Server } from './server'
import { useSession, type Session } from './session'

/** What the server said last, and how it fares since. */
export interface Polled<T> {
  data: T | null
  warnings: string[]
  infos: string[]
  at: number // time of the response, in milliseconds on the server's clock
  error: string // why nothing newer came
  again: () => void
}

const backoff = 20 // minimum pause after a request, as a multiple of its duration
const maxStatusPause = 30_000 // ms; a status is slow when a node is overloaded or down, which is when it must be current

/** Repeats a request at an interval while the tab is visible, and less often if the server responds slowly. */
class Poll {
  data: unknown = null
  warnings: string[] = []
  infos: string[] = []
  at = 0
  error = ''
  private timer = 0
  private abort = new AbortController()
  private ended = false
  private readonly leave: () => void

  constructor(private readonly session: Session, private readonly server: Server, readonly path: string, private readonly params: Params, private readonly every: number,
    private readonly untilSuccess: boolean, private readonly changed: () => void) {
    let refused = session.denied
    this.leave = session.listen(() => {
      if (refused && !session.denied) this.again()
      refused = session.denied
    })
    document.addEventListener('visibilitychange', this.seen)
  }

  readonly again = (): void => {
    clearTimeout(this.timer)
    this.abort.abort()
    if (!this.ended && this.path !== '') void this.ask()
  }

  close(): void {
    this.ended = true
    this.leave()
    document.removeEventListener('visibilitychange', this.seen)
    this.again()
  }

  private repeats(): boolean {
    return this.every > 0 && (!this.untilSuccess || this.error !== '')
  }

  private readonly seen = (): void => {
    if (!document.hidden && this.repeats() && serverNow() * 1000 - this.at > this.every) this.again()
  }

  private async ask(): Promise<void> {
    const abort = this.abort = new AbortController()
    const begun = performance.now()
    try {
      const { data, warnings, infos } = await this.server.answer(this.path, this.params, abort.signal, 'query' in this.params) // an expression can be too long for a URL
      Object.assign(this, { data, warnings: warnings ?? [], infos: infos ?? [], at: serverNow() * 1000, error: '' })
    } catch (e) {
      if (abort.signal.aborted) return
      this.session.judge(e)
      this.error = errorMessage(e)
    }
    this.changed()
    const pause = Math.min(backoff * (performance.now() - begun), 'query' in this.params ? Infinity : maxStatusPause)
    if (this.repeats()) this.timer = setTimeout(() => {
      if (!document.hidden) this.again()
    }, Math.max(this.every, pause))
  }
}

/**
 * Polls a path of the HTTP API at an interval in milliseconds, optionally only until a request succeeds. An interval of 0 sends
 * one request, and an empty path none. When the parameters change, the previous data stays until the response arrives.
 */
export function usePolled<T>(path: string, params: Params = {}, every = 5000, untilSuccess = false): Polled<T> {
  const session = useSession()
  const server = useServer()
  const [, redraw] = useState(0)
  const key = JSON.stringify([path, params, every, untilSuccess, server.ruleView])
  const before = useRef<Poll | null>(null)
  const poll = useMemo(() => {
    const next = new Poll(session, server, path, params, every, untilSuccess, () => redraw(n => n + 1))
    if (before.current?.path === path) Object.assign(next, { data: before.current.data, at: before.current.at })
    return before.current = next
  }, [key])
  useEffect(() => {
    poll.again()
    return () => poll.close()
  }, [poll])
  const { data, warnings, infos, at, error, again } = poll
  return { data: data as T | null, warnings, infos, at, error, again }
}

/** An instant query at the time end, or repeatedly at the current time. A live view can have an end, if it uses $__range. */
export interface InstantQuery { query: string, end: number | null, live: boolean }

/** Runs an instant query for at most limit series. In a live view, a failure is retried. */
export function useInstantQuery<T>({ query, end, live }: InstantQuery, limit: number): Polled<T> {
  return usePolled<T>('query', { query, limit: String(limit), ...end === null ? {} : { time: String(end) } }, live ? 5000 : 0, end !== null)
}

/** Shows the error and warnings of a polled request, and the age of the data if it is stale. */
export function PollStatus({ on }: { on: Polled<unknown> }): JSX.Element {
  return <>
    {on.error !== '' && <p class="error" role="alert">{on.at > 0 && `Showing data as of ${time(on.at / 1000)}. `}{on.error}</p>}
    {on.warnings.map(w => <p key={w} class="note warning">{w}</p>)}
  </>
}
