import { serverNow } from './clock'
import { errorMessage, isOutage } from './server'

/** Loads a value. previous is the last value that the same poll has loaded. */
export type Load<T> = (signal: AbortSignal, previous: T | null) => Promise<T>

/** The pause between two requests in milliseconds, or a function that derives it from the value. A pause of 0 ends the polling. */
export type Interval<T> = number | ((value: T) => number)

/** The events that a poll reports. */
export interface Listener {
  changed: () => void
  failed: (error: unknown) => void
}

// All durations are in milliseconds.
const grace = 10_000 // after which a response is late, in addition to the duration of the previous one
const minGrace = 2000 // for a value that is already overdue when the request starts, as after the tab was hidden
const minTimeout = 60_000
const retryPause = 5000 // after the first failure; it doubles with each further one
const pauseFactor = 4 // minimum pause after a response, as a multiple of its duration
const maxBackoff = 30_000

export const lateMessage = 'The server has not responded in time.'

const now = (): number => 1000 * serverNow()

/**
 * Keeps a value current while the tab is visible. The value has a deadline: if no newer one arrives by then, error is set,
 * exactly as if the request had failed. The request continues, so that a slow response is still used.
 */
export class Poll<T> {
  data: T | null = null
  at = 0 // time of data, on the server's clock
  error = '' // why data is not current
  loaded = false // data is the result of this poll, and not of its predecessor
  private deadline = Infinity // by which data must be replaced
  private due = Infinity // time of the next request
  private failures = 0 // consecutive
  private duration = 0 // of the last successful request
  private timeout = minTimeout
  private timer = 0
  private abort = new AbortController()
  private closed = false

  /** The value of a predecessor, which had other parameters, stays until the first response. It keeps its deadline. */
  constructor(private readonly load: Load<T> | null, private readonly interval: Interval<T>, private readonly on: Listener, predecessor?: Poll<T> | null) {
    if (!predecessor || !load) return
    this.data = predecessor.data
    this.at = predecessor.at
    this.deadline = predecessor.deadline
  }

  /** Whether a value that is meant to be current is not. */
  get stale(): boolean {
    return this.interval !== 0 && this.data !== null && this.error !== ''
  }

  /** Sends a request now, and cancels the one in flight. */
  readonly again = (): void => {
    clearTimeout(this.timer)
    this.abort.abort()
    this.due = Infinity
    if (!this.load || this.closed) return

    const load = this.load
    this.abort = new AbortController()
    if (this.interval !== 0) this.watchDeadline(load)
    void this.request(load, error => this.fail(error))
  }

  /** Sends the request that was skipped while the tab was hidden or the computer was suspended. */
  readonly resume = (): void => {
    if (!document.hidden && now() >= this.due) this.again()
  }

  close(): void {
    this.closed = true
    this.again()
  }

  private async request(load: Load<T>, failed: (error: unknown) => void): Promise<void> {
    const { signal } = this.abort
    const begun = performance.now()

    try {
      const data = await load(signal, this.loaded ? this.data : null)
      if (!signal.aborted) this.succeed(data, performance.now() - begun)
    } catch (e) {
      if (!signal.aborted) failed(e)
    }
  }

  /** Reports the request in flight as late, and eventually replaces it, because its connection may be dead. */
  private watchDeadline(load: Load<T>): void {
    // Requests that replace each other must not postpone the deadline.
    if (this.deadline === Infinity) this.deadline = now() + grace
    const wait = Math.max(this.deadline - now(), minGrace)

    this.timer = setTimeout(() => {
      this.error ||= lateMessage
      this.timer = setTimeout(() => {
        this.timeout *= 2 // so that a slow query completes eventually
        this.again()
      }, this.timeout)
      this.on.changed()

      // A load balancer may have chosen a frozen node, so a second request competes with the first. Its failure says nothing
      // about the first. A query that is known to be slow is not repeated, because that would only double its cost.
      if (this.duration < grace) void this.request(load, () => undefined)
    }, wait)
  }

  private succeed(data: T, duration: number): void {
    const hasChanged = data !== this.data || this.error !== '' || !this.loaded
    this.data = data
    this.at = now()
    this.error = ''
    this.loaded = true
    this.failures = 0
    this.duration = duration

    const interval = typeof this.interval === 'number' ? this.interval : this.interval(data)
    const pause = interval === 0 ? Infinity : Math.max(interval, Math.min(pauseFactor * duration, maxBackoff))
    // The duration is limited, because the response may have been held up by an outage.
    this.deadline = this.at + pause + Math.min(duration, grace) + grace
    this.schedule(pause)
    if (hasChanged) this.on.changed()
  }

  private fail(error: unknown): void {
    this.error = errorMessage(error)
    this.on.failed(error)

    const isRetried = this.interval !== 0 || isOutage(error)
    this.schedule(isRetried ? Math.min(retryPause * 2 ** this.failures, maxBackoff) : Infinity)
    this.failures++
    this.on.changed()
  }

  private schedule(pause: number): void {
    clearTimeout(this.timer)
    this.abort.abort() // ends the competing request
    this.due = now() + pause
    if (pause < Infinity) this.timer = setTimeout(() => document.hidden || this.again(), pause)
  }
}
