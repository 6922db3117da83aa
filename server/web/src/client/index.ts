// The public API of the browser client. All exported names are permanent. The type declarations are generated from
// this file only, so the exported types must not refer to other files.

import { Connection, type Diagnosis } from './connection'
import { Endpoint, messageOf, RequestError } from './endpoint'
import { Feed, type QueryError } from './feed'
import { Steps, type Labels, type Matrix } from './steps'
import { Clock, floorStep, maxSteps, millis, multiples, roundStep, seconds } from './time'

/** The server to connect to. */
export interface ClientOptions {
  /** The URL of the server, including any path prefix. It can be relative to the page. */
  url: string | URL
  /** A token with the `read` role, or a function that returns one. The function is called before each connection attempt and request. */
  token?: string | (() => string | Promise<string>) | undefined
  /** The team to read as, if the credentials have several. */
  team?: string | undefined
}

/** The time range of a subscription. A duration is a string such as `'15m'`, or a number of seconds. */
export interface SubscribeOptions {
  /** The length of the time range, which ends at the newest step. */
  window: string | number
  /** The interval between points. The default is a round step of at least one second that gives up to 600 points. */
  step?: string | number | undefined
}

/**
 * The status of a subscription.
 *
 * - `loading`: The client is loading the history, or the newest step is overdue.
 * - `live`: New steps arrive, over the WebSocket or by polling.
 * - `reconnecting`: The server is unreachable or unavailable.
 * - `unauthorized`: The token is missing, invalid or expired.
 * - `forbidden`: The credentials lack the `read` role or the team.
 * - `origin-not-allowed`: The origin of the page is not in `live-client-origins`.
 * - `error`: The query is invalid, has failed or exceeds a limit.
 */
export type Status = 'loading' | 'live' | 'reconnecting' | 'unauthorized' | 'forbidden' | 'origin-not-allowed' | 'error'

/** A series that has a value in the time range. */
export interface Series {
  /** The labels in PromQL notation, such as `up{job="node"}`. It is unique within a snapshot. */
  name: string
  labels: Readonly<Record<string, string>>
  /** The value at each of the snapshot's times, or null if there is none. */
  values: (number | null)[]
}

/** The state of a subscription. The client never modifies a snapshot after delivering it. */
export interface Snapshot {
  status: Status
  /** The reason for a status other than `loading` and `live`. */
  error: string | null
  /** Whether new steps are polled every few seconds instead of pushed, for example because a proxy blocks the WebSocket. It is always set. */
  polling?: boolean
  /** PromQL warnings, and notices about steps that are missing or may be outdated. */
  warnings: string[]
  /** Unix timestamps in seconds, oldest first and one step apart. */
  times: number[]
  /** Sorted by name. The last data is kept if the connection or the query fails. */
  series: Series[]
}

/** Runs live queries over one shared connection, which is open only while there are subscriptions. */
export interface Client {
  /**
   * Calls `listener` with a new snapshot whenever the result or the status of a PromQL expression changes, and returns a
   * function that ends the subscription. It throws a RangeError if the options are invalid.
   */
  subscribe: (query: string, options: SubscribeOptions, listener: (snapshot: Snapshot) => void) => () => void
}

const defaultPoints = 600
const batchDelay = 50 // ms during which changes are merged into one snapshot
const closeDelay = 1000 // ms for which an unused connection stays open, because a page often replaces its subscriptions

/** Returns a client for a server. It has no effects until the first subscription. */
export function createClient({ url, token, team }: ClientOptions): Client {
  const queries = new Set<LiveQuery>()
  let shared: Shared | undefined
  return {
    subscribe(query, options, listener) {
      const { window, step } = parseOptions(options)
      shared ??= share({ url, token, team }, () => queries.forEach(q => q.schedule()))
      const { connection } = shared
      const live = new LiveQuery(shared, query, window, step, listener)
      queries.add(live)
      return () => {
        queries.delete(live)
        live.stop()
        setTimeout(() => connection.closeIfUnused(), closeDelay)
      }
    },
  }
}

/** The parts of a client that all of its subscriptions use. */
interface Shared { endpoint: Endpoint, connection: Connection, clock: Clock }

function share({ url, token = '', team = '' }: ClientOptions, changed: () => void): Shared {
  const clock = new Clock()
  const endpoint = new Endpoint(url, token, team, clock)
  // Denied access is retried, because the token and the server's configuration can change.
  const connection = new Connection({ clock, retriesDenied: true, open: () => endpoint.open(), diagnose: () => endpoint.diagnose(), changed })
  return { endpoint, connection, clock }
}

/** Returns a duration in seconds, rounded to milliseconds. */
function parseDuration(name: string, value: string | number): number {
  const duration = millis(seconds(String(value)) ?? 0) / 1000
  if (duration === 0) throw new RangeError(`invalid ${name} ${JSON.stringify(value)}: use a positive number of seconds or a duration such as "15m"`)
  return duration
}

function parseOptions(options: SubscribeOptions): { window: number, step: number } {
  const window = parseDuration('window', options.window)
  const step = options.step === undefined ? roundStep(window, defaultPoints) : parseDuration('step', options.step)
  if (step > window) throw new RangeError('the step must not be longer than the window')
  if (window / step > maxSteps) throw new RangeError(`the window has more than ${maxSteps} steps: use a longer step or a shorter window`)
  return { window, step }
}

/** Returns labels in PromQL notation. */
function nameOf({ __name__: metric = '', ...labels }: Labels): string {
  const quote = (name: string): string => /^[a-z_]\w*$/i.test(name) ? name : JSON.stringify(name)
  const parts = Object.keys(labels).sort().map(name => `${quote(name)}=${JSON.stringify(labels[name])}`)
  if (!/^([a-z_:][\w:]*)?$/i.test(metric)) return `{${[JSON.stringify(metric), ...parts].join(', ')}}`
  return metric !== '' && parts.length === 0 ? metric : `${metric}{${parts.join(', ')}}`
}

const describe = (e: unknown): QueryError => ({ type: e instanceof RequestError ? e.type : 'internal', message: messageOf(e) })

/** Turns the events of one subscription into snapshots. */
class LiveQuery {
  private readonly steps: Steps
  private readonly feed: Feed
  private readonly abort = new AbortController()
  private readonly annotations = new Map<string, number>() // with the time of the newest step to which each applies
  private dirty = false // steps have changed since the last snapshot
  private last: Snapshot | null = null
  private timer = 0

  constructor(private readonly shared: Shared, private readonly query: string, private readonly window: number, step: number, private readonly listener: (snapshot: Snapshot) => void) {
    this.steps = new Steps(step, Infinity) // the server limits the size of a result
    this.feed = new Feed(shared.connection, shared.clock, {
      query,
      result: this.steps,
      start: end => end - window,
      load: (from, to) => this.load(from, to),
      requiresSocket: e => e instanceof RequestError && e.cause === 'origin-not-allowed', // the origin may be in live-origins
      describe,
      on: { update: () => this.schedule(), pushed: (annotations, t) => this.stored(annotations, t) },
    }, this.abort.signal)
    this.schedule()
  }

  stop(): void {
    this.abort.abort()
    clearTimeout(this.timer)
  }

  /** Delivers a snapshot soon, if anything has changed. */
  schedule(): void {
    if (!this.abort.signal.aborted) this.timer ||= setTimeout(() => this.publish(), batchDelay)
  }

  private stored(annotations: string[], t: number): void {
    for (const text of annotations) this.annotations.set(text, Math.max(t, this.annotations.get(text) ?? t))
    this.dirty = true
    this.schedule()
  }

  /** Returns the start of the time range. */
  private start(): number {
    const { newest } = this.steps
    return (Number.isFinite(newest) ? newest : this.shared.clock.now()) - this.window
  }

  private async load(from: number, to: number): Promise<void> {
    const { step } = this.steps
    const times = multiples(Math.max(from, floorStep(to, step) - this.window), to, step)
    if (times.length === 0) return
    const version = this.steps.nextVersion()
    const params = { query: this.query, start: String(times[0]), end: String(times.at(-1)), step: `${millis(step)}ms` }
    const { data, warnings = [], infos = [] } = await this.shared.endpoint.query('query_range', params, this.abort.signal)

    // The response may have revealed that the browser's clock is ahead.
    const now = this.shared.clock.now()
    this.steps.putMatrix(times.filter(t => t <= now), data as Matrix, version)
    this.stored([...warnings, ...infos], Math.min(to, now))
  }

  private publish(): void {
    this.timer = 0
    const { status, error } = this.status()
    const previous = this.last
    const { polling, ready } = this.feed
    const hasNewData = this.dirty && ready && status !== 'loading' // while loading, the last values are not current
    if (hasNewData) {
      this.dirty = false
      this.trim()
    }
    const warnings = this.warnings()
    const hasSameStatus = previous?.status === status && previous.error === error && previous.polling === polling
    if (!hasNewData && hasSameStatus && previous.warnings.join() === warnings.join()) return
    const { times, series } = hasNewData ? this.layOut() : previous ?? { times: [], series: [] }
    this.last = { status, error, polling, warnings, times, series }
    this.listener(this.last)
  }

  private status(): Pick<Snapshot, 'status' | 'error'> {
    const { error, ended, ready, behind } = this.feed
    const problem = ended ? null : this.shared.connection.diagnosis ?? this.deniedRepair()
    if (problem) return { status: problem.cause === 'outage' ? 'reconnecting' : problem.cause, error: problem.message ?? 'the connection to the server was lost' }
    if (error) return { status: error.type === 'unavailable' ? 'reconnecting' : 'error', error: error.message }
    return { status: ready && !behind ? 'live' : 'loading', error: null }
  }

  /** Returns the error of a range query that was denied. The socket can still be open, for example after its token has expired. */
  private deniedRepair(): Diagnosis | undefined {
    const { gapFailure, reloadFailure } = this.feed.repairs
    const errors = [gapFailure?.error, reloadFailure?.error]
    return errors.filter(e => e instanceof RequestError).find(e => e.cause !== 'outage')
  }

  private warnings(): string[] {
    if (!this.feed.ready) return []

    const { gapFailure, reloadFailure } = this.feed.repairs
    const warnings = [...this.annotations.keys()]
    if (gapFailure) warnings.push(`some steps are missing, because loading them failed: ${messageOf(gapFailure.error)}`)
    if (reloadFailure) warnings.push(`some steps may be outdated, because reloading them failed: ${messageOf(reloadFailure.error)}`)
    if (this.steps.histograms) warnings.push('native histograms are omitted; use a function such as histogram_quantile')
    return warnings
  }

  private trim(): void {
    const start = this.start()
    this.steps.trim(start)
    for (const [text, t] of this.annotations) if (t < start) this.annotations.delete(text)
  }

  private layOut(): Pick<Snapshot, 'times' | 'series'> {
    const times = multiples(this.start(), this.steps.newest, this.steps.step)
    const byKey = new Map<string, Series>()
    this.steps.spread(times, ({ key, labels }) => {
      const series = byKey.get(key) ?? { name: nameOf(labels), labels, values: times.map(() => null) }
      byKey.set(key, series)
      return series.values
    })
    return { times, series: [...byKey.values()].sort((a, b) => a.name < b.name ? -1 : 1) }
  }
}
