import type { JSX } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { time } from './format'
import { ago } from './parts'
import { Poll, type Interval, type Load } from './poll'
import { useServer } from './ruleview'
import type { Params } from './server'
import { useSession } from './session'
import { useReportStale } from './stale'
import { useTick } from './tick'

/** The latest value of a poll, and its state. */
interface Latest<T> {
  data: T | null
  at: number // time of the response, in milliseconds on the server's clock
  error: string // why data is not current: the request has failed, or has missed its deadline
  again: () => void
}

export interface Loaded<T> extends Latest<T> {
  loading: boolean // data is null, or belongs to earlier inputs
}

export interface Polled<T> extends Latest<T> {
  warnings: string[]
  infos: string[]
}

/**
 * Keeps a value current: see Poll. Everything that the UI loads repeatedly, except for graphs, must use this hook. When the
 * inputs change, the previous value stays until the new one arrives. Nothing is loaded while load is null.
 */
export function useLoaded<T>(load: Load<T> | null, inputs: unknown[], interval: Interval<T>): Loaded<T> {
  const session = useSession()
  const [, redraw] = useState(0)
  const previous = useRef<Poll<T> | null>(null)
  const poll = useMemo(() => {
    previous.current = new Poll(load, interval, { changed: () => redraw(n => n + 1), failed: e => session.judge(e) }, previous.current)
    return previous.current
  }, [load === null, ...inputs])

  useEffect(() => {
    let wasDenied = session.denied
    let wasUnreachable = session.live.unreachable
    const stopListening = session.listen(() => {
      const hasSignedIn = wasDenied && !session.denied
      const hasRecovered = wasUnreachable && !session.live.unreachable
      wasDenied = session.denied
      wasUnreachable = session.live.unreachable
      if (hasSignedIn || hasRecovered && poll.error !== '') poll.again()
    })
    document.addEventListener('visibilitychange', poll.resume)
    poll.again()

    return () => {
      stopListening()
      document.removeEventListener('visibilitychange', poll.resume)
      poll.close()
    }
  }, [poll])
  useReportStale(poll.stale ? poll.at / 1000 : null)

  const { data, at, error, again } = poll
  return { data, at, error, again, loading: !poll.loaded }
}

/**
 * Polls a path of the HTTP API at an interval in milliseconds, optionally only until a request succeeds. An interval of 0 sends
 * one request, and an empty path none. When the parameters change, the previous data stays until the response arrives.
 */
export function usePolled<T>(path: string, params: Params = {}, every = 5000, untilSuccess = false): Polled<T> {
  const server = useServer()
  const post = 'query' in params // an expression can be too long for a URL
  const load = async (signal: AbortSignal) => ({ path, ...await server.answer(path, params, signal, post) })
  const key = JSON.stringify([path, params, every, untilSuccess, server.ruleView])
  const { data: response, at, error, again, loading } = useLoaded(path === '' ? null : load, [key], untilSuccess && every > 0 ? () => 0 : every)

  if (response?.path !== path) return { data: null, warnings: [], infos: [], at: 0, error, again }
  const { warnings = [], infos = [] } = loading ? {} : response
  return { data: response.data as T | null, warnings, infos, at, error, again }
}

/** An instant query at the time end, or repeatedly at the current time. A live view can have an end, if it uses $__range. */
export interface InstantQuery { query: string, end: number | null, live: boolean }

/** Runs an instant query for at most limit series. In a live view, a failure is retried. */
export function useInstantQuery<T>({ query, end, live }: InstantQuery, limit: number): Polled<T> {
  return usePolled<T>('query', { query, limit: String(limit), ...end === null ? {} : { time: String(end) } }, live ? 5000 : 0, end !== null)
}

/** Shows the error and warnings of a poll, and the age of its data if that is stale. The tables that follow it are then dimmed. */
export function PollStatus({ on: { error, at, warnings = [] } }: { on: { error: string, at: number, warnings?: string[] } }): JSX.Element {
  const isStale = error !== '' && at > 0
  useTick(1000, isStale)
  return <>
    {error !== '' && <p class={isStale ? 'error late' : 'error'} role="alert">
      {/* A screen reader would otherwise repeat the alert every second. */}
      {isStale && <>Showing data as of {time(at / 1000)}<span aria-hidden="true"> ({ago(at / 1000)} ago)</span>. </>}{error}
    </p>}
    {warnings.map(w => <p key={w} class="note warning">{w}</p>)}
  </>
}
