import type { Connection } from './connection'
import { isOverdue } from './lag'
import { Repairs } from './repairs'
import type { Steps } from './steps'
import { floorStep, type Clock } from './time'
import { sleep, visible } from './wait'

/** An error of a query. type is an errorType of the HTTP API or of the live protocol. */
export interface QueryError { type: string, message: string }

/** A query, and the program that displays it. */
export interface Source {
  query: string
  result: Steps
  /** Is set if the steps of a subscription would differ from those that load stores. */
  pollOnly?: boolean
  /** Returns the start of the time range that ends at a time. */
  start: (end: number) => number
  /** Runs a range query for the steps from one time to another, both inclusive, and stores them in result. */
  load: (from: number, to: number) => Promise<void>
  /** Reports whether a failure of load means that only the socket may be used. It then replays the history. */
  requiresSocket?: (error: unknown) => boolean
  /** Converts a failure of load. */
  describe: (error: unknown) => QueryError
  on: {
    /** The result or a field of the feed has changed. */
    update: () => void
    /** The server has pushed a step with these warnings and infos. */
    pushed: (annotations: string[], t: number) => void
    /** The steps from this time on are reloaded, because late samples may have changed them. */
    invalidated?: (from: number) => void
    /** The query exceeds a limit for live queries, and is polled from now on. */
    limited?: () => void
  }
}

export const pollInterval = 5 // seconds
const maxPollInterval = 60 // seconds, after failed or slow polls
const pollPauseFactor = 4 // minimum pause after a poll, as a multiple of its duration
const reloadInterval = 30 // seconds between reloads of a polled time range, for which the server reports no changes
const recentPeriod = 60 // seconds that each poll covers, and that a subscription replays at most
const stepDelay = 1 // seconds after its time at which a step is first loaded, so that samples in flight can arrive
const maxClockShift = 5 // seconds
const maxPushedQuery = 20_000 // characters; with JSON escaping, a longer query can exceed the 64 KiB limit of a message

/**
 * Reports whether a query uses start(), end(), step() or range(). A subscription evaluates each step separately, so its
 * results would differ from those of a range query.
 */
const dependsOnRange = (query: string): boolean =>
  /\b(start|end|step|range)\s*\(/i.test(query.replace(/"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|`[^`]*`|#.*/g, ''))

/**
 * Keeps the result of a query equal to a range query that ends now. It loads the history with a range query, and then
 * subscribes to the following steps. It polls whenever the server is not pushing them.
 */
export class Feed {
  ready = false // the history, or a step after a failed history, has been stored
  error: QueryError | null = null // of the history or of the newest step
  ended = false // the error is permanent
  opened = 0 // the end of the history
  readonly repairs: Repairs
  private position = -Infinity // all steps up to this time are stored, or are left to the repairs
  private subscribable: boolean
  private replays = false // the subscription must resume at the start of the time range; see Source.requiresSocket
  private pushing = false // the server has accepted the subscription on the current socket
  private lagging = false // the subscription is behind the server's clock
  private failures = 0 // consecutive failures of the history and of polls
  private reloaded = 0 // time of the latest request for the whole time range
  private pause = new AbortController()
  private readonly abort = new AbortController()

  /** The feed runs until the signal is aborted or it has ended. It calls no listener before the constructor has returned. */
  constructor(private readonly connection: Connection, private readonly clock: Clock, private readonly source: Source, signal: AbortSignal) {
    this.subscribable = !source.pollOnly && source.query.length <= maxPushedQuery && !dependsOnRange(source.query)
    this.repairs = new Repairs({ start: () => source.start(this.position), load: (from, to) => this.load(from, to), settled: source.on.update }, this.abort.signal)

    const release = connection.hold(() => this.recover())
    signal.addEventListener('abort', () => this.abort.abort())
    this.abort.signal.addEventListener('abort', () => {
      release()
      this.pause.abort()
    })
    void this.run()
  }

  /** Whether new steps come from range queries, other than briefly while a subscription starts. */
  get polling(): boolean {
    return !this.subscribable || this.connection.state.is === 'polling'
  }

  /** Whether the newest step is overdue. */
  get behind(): boolean {
    return this.pushing ? this.lagging : isOverdue(this.position, this.source.result.step, this.clock.now())
  }

  private stopped(): boolean {
    return this.abort.signal.aborted
  }

  /** Returns the time up to which steps can be loaded. */
  private end(): number {
    return this.clock.now() - stepDelay
  }

  private stepAt(t: number): number {
    return floorStep(t, this.source.result.step)
  }

  private async run(): Promise<void> {
    await this.connection.awaitHistories(this.loadHistory(), this.abort.signal)
    if (this.subscribable && !this.stopped()) this.subscribe()

    let duration = 0 // seconds, of the latest poll
    while (!this.stopped()) {
      const interval = Math.max(pollInterval * 2 ** this.failures, pollPauseFactor * duration)
      this.pause = new AbortController()
      await sleep(1000 * Math.min(interval, maxPollInterval), this.pause.signal)
      await visible()

      const begun = performance.now()
      const isNeeded = !this.stopped() && !this.pushing
      if (isNeeded && !this.connection.interrupted) await this.poll()
      duration = (performance.now() - begun) / 1000
    }
  }

  /** Loads the time range. It does so a second time if the response reveals that the browser's clock is wrong. */
  private async loadHistory(isRepeat = false): Promise<void> {
    const offset = this.clock.offset
    this.opened = this.end()
    this.reloaded = this.opened
    this.position = this.stepAt(this.opened)
    const failure = await this.repairs.fill(this.source.start(this.position), this.opened)
    if (this.stopped() || this.replays) return

    const hasClockShifted = Math.abs(this.clock.offset - offset) > maxClockShift
    if (failure) await this.fail(failure.error)
    else if (hasClockShifted && !isRepeat) await this.loadHistory(true)
    else this.succeed()
  }

  /** Loads steps for the repairs. */
  private async load(from: number, to: number): Promise<void> {
    try {
      await this.source.load(from, to)
    } catch (e) {
      if (this.ready || !this.subscribable || !this.source.requiresSocket?.(e)) throw e
      this.replays = true
      return
    }

    const isHistoryRetry = !this.ready && this.repairs.gapFailure !== null
    if (isHistoryRetry) this.succeed()
  }

  /** Loads the recent steps if there is a new one, and regularly schedules a reload of the others. */
  private async poll(): Promise<void> {
    const end = this.end()
    const newest = this.stepAt(end)
    const recent = this.skipToRecent()
    if (Math.abs(end - this.reloaded) >= reloadInterval) {
      this.reloaded = end
      this.invalidate(0, end)
    }
    if (newest === this.position && this.failures === 0) return

    try {
      await this.source.load(dependsOnRange(this.source.query) ? this.source.start(newest) : recent, end)
    } catch (e) {
      if (!this.pushing) await this.fail(e)
      return
    }
    this.position = Math.max(this.position, newest)
    this.succeed()
  }

  /** Leaves the steps that were missed before the recent period to the repairs, and returns the start of that period. */
  private skipToRecent(): number {
    const end = this.end()
    const recent = this.stepAt(end - recentPeriod)
    const previous = this.position
    // The position is in the future if the clock has been corrected.
    this.position = Math.min(Math.max(previous, recent), this.stepAt(end + stepDelay))
    if (previous < recent) this.invalidate(previous, recent)
    return recent
  }

  private subscribe(): void {
    const { query, result, on } = this.source
    const unsubscribe = this.connection.subscribe({
      query,
      result,
      // After a resume, the server resends or reports every step that may have changed since it was loaded.
      resume: () => {
        if (this.replays) this.position = this.stepAt(this.source.start(this.stepAt(this.end()))) - result.step
        else this.skipToRecent()
        return this.position
      },
      on: {
        started: () => {
          this.pushing = true
          if (this.ready) this.succeed() // if a step fails again, the server reports that again
        },
        interrupted: () => {
          this.pushing = false
        },
        catchingUp: lagging => {
          this.lagging = lagging
          on.update()
        },
        data: (annotations, t) => {
          this.position = Math.max(this.position, t)
          on.pushed(annotations, t)
          this.succeed()
        },
        error: (message, ended, type) => {
          if (type !== 'limit') {
            this.setError({ type, message }, ended)
            return
          }
          unsubscribe()
          this.stopSubscribing()
        },
        missing: (from, to) => void this.repairs.fill(from, to),
        changed: (from, to) => this.invalidate(from, to),
      },
    })
    this.abort.signal.addEventListener('abort', unsubscribe)
  }

  private stopSubscribing(): void {
    this.subscribable = false
    this.pushing = false
    this.source.on.limited?.()
    this.source.on.update()
  }

  private invalidate(from: number, to: number): void {
    this.source.on.invalidated?.(from)
    this.repairs.invalidate(from, to)
  }

  /** Catches up after an outage, during which any step may have changed. A subscription does that by resuming. */
  private recover(): void {
    this.failures = 0
    this.reloaded = -Infinity
    this.repairs.retry()
    if (this.polling) this.pause.abort()
  }

  private succeed(): void {
    if (this.stopped()) return

    this.ready = true
    this.replays = false
    this.error = null
    this.failures = 0
    this.source.on.update()
  }

  /** Reports the failure of a request, unless the connection reports its cause for all queries. */
  private async fail(cause: unknown): Promise<void> {
    if (this.stopped()) return

    const { type, message } = this.source.describe(cause)
    const error = { type, message: message.replace(/^invalid parameter "query": /, '') } // the user has entered no parameter
    const isInvalid = type === 'bad_data'
    this.failures++
    if (!isInvalid) await this.connection.verify()
    if (isInvalid || !this.connection.interrupted) this.setError(error, isInvalid)
  }

  private setError(error: QueryError, ended: boolean): void {
    if (this.stopped()) return

    this.error = error
    this.ended = ended
    if (ended) this.abort.abort()
    this.source.on.update()
  }
}
