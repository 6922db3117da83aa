import { ActionError } from './action'
import { day, runsOf, stepTimes } from './calendar'
import { Feed, type QueryError } from './client/feed'
import type { Failure } from './client/repairs'
import { maxSteps } from './client/time'
import { rest, sleep, visible } from './client/wait'
import { clock, serverNow } from './clock'
import { Extremes, isDense, maxBandSeries, plainSelector } from './extremes'
import { duration, time, type Unit } from './format'
import { defaultInterval } from './interval'
import { LastSamples } from './lastsample'
import { limit } from './limit'
import { assemble, Result, type Frame, type Labels, type Matrix, type Sample, type Series } from './result'
import { errorMessage, isOutage, ServerError, truncationWarning, type Server } from './server'
import type { Session } from './session'
import { askUnits, suggest, unitOf, unitOfSeries, type Hint } from './suggest'
import { spanStart, stepOf, type Span } from './span'

/** A query whose windows depend on the time. */
export interface TimedQuery {
  /** Returns its text. isLatest is set for the value at the end of the time range. */
  at: (t: number, isLatest: boolean) => string
  adjacent: boolean // each window starts at the previous step
}

/** One query, and how it fares. */
export interface Pane {
  query: string
  timed?: TimedQuery | undefined // replaces query in requests
  unit: Unit
  key: string // of all that its result depends on
  result: Result
  ready: boolean // something came
  error: string
  retrying?: boolean // the error is that of a fixed range, whose request is repeated
  hint: Hint | null // why there is nothing
  warnings: string[] // of range queries
  instantWarnings: string[]
  liveWarnings: string[] // of all pushed steps so far
  feed?: Feed // of a live query
  extremes?: Extremes // unlike result.extremes, also while they are loading
  watch: (() => void) | null // starts the instant queries when the first result arrives
  lastSamples?: LastSamples // absent if the query is empty
  asked: number // milliseconds of Date.now
  took: number | null // milliseconds, of the first range query
  stop: () => void
}

const describe = (prefix: string, failure?: Failure | null): string[] => failure ? [`${prefix} data starting at ${time(failure.from)}: ${errorMessage(failure.error)}`] : []

const queryError = (e: unknown): QueryError => ({ type: e instanceof ServerError ? e.kind : '', message: errorMessage(e) })

/** Returns the distinct warnings and infos of a query. */
export const warningsOf = (p: Pane): string[] => [...new Set([
  ...p.warnings, ...p.instantWarnings, ...p.liveWarnings,
  ...describe('The figures may be outdated: failed to reload', p.feed?.repairs.reloadFailure),
  ...describe('The figures are incomplete: failed to load', p.feed?.repairs.gapFailure),
])]

/** Returns the sampling notice of an empty result, or '' if the step cannot be the cause. */
export const emptyNotice = ({ hint, result }: Pane): string =>
  hint && !hint.unknownMetric && hint.instead.length === 0 && !result.extremes && (result.step > defaultInterval || result.dense)
    ? `Sampled every ${duration(result.step)}: data between points can be missing. Select a shorter time range to check.` : ''

/** The data of an instant query that returns a vector or a scalar. */
type Instant =
  | { resultType: 'vector', result: { metric: Labels, value?: [number, string], histogram?: [number, object] }[] }
  | { resultType: 'scalar', result: [number, string] }

/** Returns the values of an instant query in the form that a result stores. */
const valuesOf = (data: Instant, result: Result): [Series, Sample][] => data.resultType === 'scalar'
  ? [[result.intern({}), data.result[1]]]
  : data.result.map(s => [result.intern(s.metric), (s.value ?? s.histogram)?.[1] ?? 'NaN'])

/** Divides steps among range queries. Only the first step of a run can have a window of another length. */
function requestsFor({ query, timed, result }: Pane, times: number[]): { query: string, run: number[] }[] {
  return runsOf(times, result.step).flatMap(run => {
    const [first = query, others = first] = timed ? run.slice(0, 2).map(t => timed.at(t, false)) : []
    return first === others ? [{ query: first, run }] : [{ query: first, run: run.slice(0, 1) }, { query: others, run: run.slice(1) }]
  })
}

/** How a view uses its results. */
export interface Options {
  extremes?: boolean // load the minimum and maximum of plain selectors if steps can skip samples
  statistics?: boolean // find out whether short steps skip samples, because a minimum, maximum or mean is displayed
  localDays?: boolean // steps of whole days end at midnight in the selected time zone
  instant?: boolean // omit series that have ended
  until?: number | null // a live span is loaded like a fixed one that ends exactly at this time; see anchoredEnd
  timed?: (TimedQuery | undefined)[] // for each query; the latest value of a live view is then polled
}

const leastWait = 5 // seconds between two requests for what is not pushed

const maxRetryPause = 30 // seconds

const maxFreshStep = 60 // seconds; with a longer step, the newest step is too old to count as the current value
const [minWarningsInterval, maxWarningsInterval] = [300, 1800] // seconds between instant queries that only look for warnings

const emptyPauses = [0, 2, 4, 8, 16] // seconds before each instant query for a live result that is empty

const densityDelay = 1000 // ms until the density of samples is checked, so that it does not slow down the first result or typing

const mostSteps = 3000 // that a live result may gather; a range has up to 800

const nothing: Frame = { start: 0, end: 0, step: 1, times: [], rows: [], histograms: [] }

/** How long the server took for the request that began then: what the page was busy with does not count. */
function tookSince(begun: number): number {
  const all = performance.getEntriesByType('resource') as PerformanceResourceTiming[]
  const own = all.find(e => e.startTime >= begun && e.name.endsWith('/query_range'))
  if (all.length > 100) performance.clearResourceTimings() // the browser keeps 250, and then no more
  return own ? own.responseEnd - own.requestStart : performance.now() - begun
}

/** Holds the results of some queries over one span: by live queries, or by range queries for a time that is past. */
export class Queries {
  panes: Pane[] = []
  frame = nothing
  old = false // the frame is that of an earlier span, or nothing new comes
  pinned: (labels: Labels) => boolean = () => false // selects series that are kept in addition to the limits
  private span: Span = { range: 900, end: null }
  private step = 1
  private options: Options = {}
  private frameLatest = 0 // the oldest Result.latest in the frame, which outlives its panes while new ones load
  private frameEnd = 0 // the time up to which the frame was assembled
  private drawing = 0
  private readonly leave: () => void

  /** The frame contains the maxLines highest series of each query. server can have the view of a rule, and can change before show. */
  constructor(private readonly session: Session, private readonly changed: () => void, private readonly maxLines = Infinity, public server: Server = session.server) {
    let unreachable = session.live.unreachable
    this.leave = session.listen(() => {
      const outageEnded = unreachable && !session.live.unreachable
      if (outageEnded && this.panes.some(p => p.retrying)) this.again()
      if (outageEnded && this.span.end === null) {
        for (const p of this.panes) p.asked = Date.now() // the queries did not run during the outage
      }
      unreachable = session.live.unreachable
      if (this.span.end === null || this.options.until) this.draw() // a fixed range does not depend on the live connection
    })
  }

  /** Ends all queries, for good. */
  close(): void {
    this.leave()
    for (const p of this.panes) p.stop()
    cancelAnimationFrame(this.drawing)
  }

  /** Shows the results of these queries from now on. Without a step of its own it is that of the span. */
  show(queries: string[], span: Span, step = stepOf(span), options: Options = {}): void {
    const localDays = options.localDays === true && step % day === 0
    this.options = { ...options, localDays, extremes: options.extremes === true && !localDays }
    this.span = options.until ? { ...span, end: options.until } : span
    this.step = step
    const old = this.panes
    this.panes = queries.map((query, i) => {
      const key = JSON.stringify([query, span.from ? [span.from.time] : span.range, this.span.end, step, { ...this.options, timed: undefined }, this.server.ruleView])
      const kept = old[i]
      return kept?.key === key ? kept : this.start(query, key, options.timed?.[i])
    })
    for (const p of old) if (!this.panes.includes(p)) p.stop()
    if (old.length !== this.panes.length || old.some((p, i) => p !== this.panes[i])) this.draw()
  }

  /** Cancels a running query. */
  end(pane: Pane): void {
    pane.stop()
    pane.retrying = false
    this.fail(pane, 'Query canceled. Press Enter to run it again.')
  }

  /** Asks anew for what failed. */
  again(): void {
    for (const p of this.panes) if (p.error !== '') {
      p.stop()
      p.key = ''
    }
    this.show(this.panes.map(p => p.query), this.span, this.step, this.options)
  }

  /** Returns the time of the frame's last values, or undefined if it has none. */
  valuesTime(): number | undefined {
    const last = this.frame.times.at(-1)
    if (last === undefined || this.frame.rows.length === 0) return undefined

    // An exact total keeps growing after the end of an anchored range, where it has no point of its own.
    return Math.max(last, this.frameLatest)
  }

  /** Reports whether a polled query has missed its newest step. The connection reports that for the steps that are pushed. */
  hasLatePoll(): boolean {
    return !this.options.localDays && this.panes.some(({ feed }) => feed?.ready && feed.polling && feed.behind)
  }

  /** Returns the frame with all series, for an export. It loads a result again if that has more series than are kept. */
  async completeFrame(): Promise<Frame> {
    const { panes, step, options, frame: { start }, frameEnd } = this
    const { signal } = new AbortController()
    if (panes.some(p => p.query.trim() !== '' && !p.ready && p.error === '')) throw new ActionError('A query is still running. Try again when it has finished.')
    const failed = panes.find(p => !p.ready && p.error !== '')
    if (failed) throw new ActionError(`The file would be incomplete, because a query has failed: ${failed.error}`)

    const results = await Promise.all(panes.map(async pane => {
      if (!pane.ready) return null
      if (pane.result.excessSeries() === 0) return pane.result

      const { latest, now, adjacent } = pane.result
      const result = Object.assign(new Result(step, Infinity), { now, adjacent })
      await this.load({ ...pane, result }, start, frameEnd, signal)
      if (latest !== null) {
        const { data } = await this.server.answer('query', { query: pane.timed?.at(latest, true) ?? pane.query, time: String(latest) }, signal, true)
        result.putLatest(latest, valuesOf(data as Instant, result))
      }
      return result
    }))
    return this.frameOf(results, start, frameEnd, step, options)
  }

  private frameOf(results: (Result | null)[], start: number, end: number, step: number, options: Options): Frame {
    const frame = assemble(results, (labels, i) => unitOfSeries(labels, this.panes[i]?.unit ?? '', this.session.units), start, end, step, options.localDays)
    if (options.instant) frame.rows = frame.rows.filter(r => !r.ended)
    return frame
  }

  private start(query: string, key: string, timed?: TimedQuery): Pane {
    const pane: Pane = { query, timed, unit: unitOf(query, this.session.units), key, result: new Result(this.step, undefined, labels => this.pinned(labels)), ready: false, error: '', hint: null, warnings: [], instantWarnings: [], liveWarnings: [], watch: null, asked: Date.now(), took: null, stop: () => undefined }
    if (query.trim() === '') return pane
    pane.result.adjacent = timed?.adjacent ?? false
    askUnits(this.server, query, this.session.units).then(more => {
      if (!more) return
      pane.unit = unitOf(query, this.session.units)
      this.draw()
    }, () => undefined) // numbers will do
    const abort = new AbortController()
    const { range, end } = this.span
    pane.lastSamples = new LastSamples(this.server, query, this.step, abort.signal, () => this.draw())
    pane.watch = () => {
      if (end === null && this.step > leastWait) void this.watchEmpty(pane, abort.signal)
      if (end === null || this.step > defaultInterval || this.options.statistics || this.options.until) void this.watch(pane, abort.signal)
      if (this.step > defaultInterval) void this.watchExtremes(pane, abort.signal)
      else if (this.options.statistics) void this.watchDensity(pane, abort.signal)
    }
    pane.stop = () => abort.abort()
    if (end === null) {
      pane.feed = this.follow(pane, abort.signal)
      return pane
    }
    pane.result.now = serverNow()
    void this.fetchFixed(pane, end - range, end, abort.signal)
    return pane
  }

  /** Starts the feed of a live query. */
  private follow(pane: Pane, signal: AbortSignal): Feed {
    const { span, session } = this
    const feed: Feed = new Feed(session.live, clock, {
      query: pane.query,
      result: pane.result,
      // Subscriptions align their steps in UTC, and have the view of their connection.
      pollOnly: Boolean(this.options.localDays) || Boolean(this.server.ruleView),
      start: end => spanStart(span, end),
      load: (from, to) => this.load(pane, from, to, signal),
      describe: queryError,
      on: {
        update: () => {
          if (feed.ended) pane.ready = false
          if (feed.error) this.fail(pane, feed.error.message)
          else if (feed.ready) this.came(pane)
        },
        pushed: annotations => {
          pane.liveWarnings = [...new Set([...pane.liveWarnings, ...annotations])]
        },
        invalidated: from => pane.extremes?.invalidate(from),
        limited: () => {
          session.polls(1)
          signal.addEventListener('abort', () => session.polls(-1))
        },
      },
    }, signal)
    return feed
  }

  private isStep(t: number): boolean {
    return stepTimes(t, t, this.step, this.options.localDays).length > 0
  }

  private fail(pane: Pane, text: string): void {
    pane.error = text
    this.draw()
  }

  private came(pane: Pane): void {
    const { result } = pane
    // A hidden page is not drawn, which else trims.
    if (this.span.end === null && result.steps.size > mostSteps) result.trim(result.newest - this.span.range)
    pane.error = ''
    pane.watch?.()
    pane.watch = null
    pane.ready = true
    this.draw()
  }

  /** Runs a range query for the steps from one time to another, both inclusive, and stores them. */
  private async load(pane: Pane, from: number, to: number, signal: AbortSignal): Promise<void> {
    const { result } = pane
    const times = stepTimes(Math.max(from, to - maxSteps * result.step), to, result.step, this.options.localDays)
    if (times.length === 0) return // if the range is shorter than a step, an instant query provides the only point
    const begun = performance.now()
    const version = result.nextVersion()
    const isWholeRange = from <= spanStart(this.span, to)
    try {
      const responses = await Promise.all(requestsFor(pane, times).map(({ query, run }) =>
        this.server.answer('query_range', { query, start: String(run[0]), end: String(run.at(-1)), step: String(result.step) }, signal, true)))
      const warnings = responses.flatMap(r => [...r.warnings ?? [], ...r.infos ?? []])
      pane.warnings = [...new Set([...isWholeRange ? [] : pane.warnings, ...warnings])]
      result.putMatrix(times, { result: responses.flatMap(r => (r.data as Matrix).result) }, version)
      pane.took ??= tookSince(begun)
    } catch (e) {
      this.session.judge(e)
      throw e
    }
  }

  /** Loads a fixed range. It retries after an outage, and after any failure if the range stands for a live view. */
  private async fetchFixed(pane: Pane, from: number, to: number, signal: AbortSignal): Promise<void> {
    for (let failures = 0; ; failures++) {
      const failure = await this.load(pane, from, to, signal).then(() => null, (error: unknown) => ({ error }))
      if (signal.aborted) return

      pane.retrying = failure !== null && (Boolean(this.options.until) || isOutage(failure.error))
      if (failure) this.fail(pane, errorMessage(failure.error))
      else this.came(pane)
      if (!pane.retrying) return

      await sleep(1000 * Math.min(leastWait * 2 ** failures, maxRetryPause), signal)
      await visible()
    }
  }

  /**
   * Runs instant queries at the end of the time range: once if it is fixed, and otherwise periodically. They provide the
   * last value if steps are long or the range is fixed, and the warnings that live queries do not report.
   */
  private async watch(pane: Pane, signal: AbortSignal): Promise<void> {
    const { result } = pane
    const { range, end } = this.span
    const coarse = end !== null || result.step > maxFreshStep
    const follows = pane.timed !== undefined && coarse && (end === null || Boolean(this.options.until))
    if (!coarse) await sleep(1000 * minWarningsInterval, signal) // the history has the current warnings
    for (let round = 0; !signal.aborted; round++) {
      const begun = performance.now()
      const now = Math.floor(serverNow()) - 1
      const last = this.options.until ?? (end === null || end > now && end - range < now ? now : end) // a fixed range can end in the future
      const at = follows ? Math.max(last, now) : last
      if (end !== null && !follows && this.isStep(at)) return

      let isRetried = false
      try {
        const answer = await this.server.answer('query', { query: pane.timed?.at(at, true) ?? pane.query, time: String(at), ...!coarse && { limit: '1' } }, signal, true)
        const data = answer.data as Instant
        pane.instantWarnings = [...answer.warnings ?? [], ...answer.infos ?? []].filter(w => w !== truncationWarning)
        if (coarse && !this.isStep(at)) result.putLatest(at, valuesOf(data, result))
      } catch (e) {
        if (e instanceof DOMException && e.name === 'AbortError') return
        isRetried = coarse && isOutage(e)
        if (coarse) pane.instantWarnings = [`Failed to load the latest value: ${errorMessage(e)}`]
      }
      if (coarse || pane.instantWarnings.length > 0) this.draw()
      if (end !== null && !follows && !isRetried) return

      // Viewers share the evaluation of a live query, but not these requests, so they are as rare as possible.
      const interval = coarse ? maxFreshStep : pane.instantWarnings.length > 0 ? minWarningsInterval : Math.min(minWarningsInterval * 2 ** round, maxWarningsInterval)
      await rest(follows || isRetried ? leastWait : interval, begun, signal)
    }
  }

  /** Evaluates a live query at the current time while it has no series, so that a new metric appears before the next step. */
  private async watchEmpty({ query, timed, result }: Pane, signal: AbortSignal): Promise<void> {
    for (const pause of emptyPauses) {
      await sleep(1000 * pause, signal)
      if (signal.aborted || result.series.size > 0) return
      const at = Math.floor(serverNow())
      if (this.isStep(at)) continue
      const response = await this.server.answer('query', { query: timed?.at(at, true) ?? query, time: String(at) }, signal, true).catch(() => null)
      if (!response) return // the live query reports errors
      const values = valuesOf(response.data as Instant, result)
      if (values.length === 0) continue
      result.putLatest(at, values)
      this.draw()
    }
  }

  /** Checks whether short steps skip samples, and then treats them like long ones. A live view repeats the check rarely. */
  private async watchDensity(pane: Pane, signal: AbortSignal): Promise<void> {
    const { span, step } = this
    await sleep(densityDelay, signal)
    while (!signal.aborted) {
      const begun = performance.now()
      const to = span.end ?? serverNow()
      const dense = await isDense(this.server, pane.query, spanStart(span, to), to, step, signal).catch(() => !signal.aborted)
      if (dense) {
        pane.result.dense = true
        this.draw()
        return this.watchExtremes(pane, signal)
      }
      if (span.end !== null) return
      await rest(maxWarningsInterval, begun, signal)
    }
  }

  /** Loads the extremes of a plain selector: once if the time range is fixed, and otherwise periodically. */
  private async watchExtremes(pane: Pane, signal: AbortSignal): Promise<void> {
    const { query, result } = pane
    const selector = this.options.extremes && result.series.size <= maxBandSeries ? plainSelector(query) : null
    if (selector === null) return
    const { span } = this
    const { end } = span
    const extremes = new Extremes(this.server, selector, result.step)
    pane.extremes = extremes
    for (let failures = 0; !signal.aborted;) {
      const begun = performance.now()
      const to = end ?? Math.floor(serverNow()) - 1
      // After a failure, the views state that their figures are sampled.
      result.extremes = await extremes.load(spanStart(span, to), to, signal).then(() => extremes, () => null)
      failures = result.extremes ? 0 : failures + 1
      this.draw()
      if (end !== null) return
      await rest(Math.min(maxFreshStep * 2 ** failures, maxWarningsInterval), begun, signal)
    }
  }

  /** Lays out what there is, at most once a frame of the browser, and never for a hidden page. */
  private draw(): void {
    if (this.drawing) return
    this.drawing = requestAnimationFrame(() => {
      this.drawing = 0
      this.layOut()
      this.changed()
    })
  }

  private layOut(): void {
    const asked = this.panes.filter(p => p.query.trim() !== '')
    const ready = asked.filter(p => p.ready)
    const { end } = this.span
    const waits = asked.some(p => !p.ready && p.error === '')
    const stale = Boolean(this.options.until) && this.session.live.unreachable
    this.old = stale || ready.length === 0 && waits || end === null && this.session.live.interrupted
    if (ready.length === 0) {
      if (!waits && !stale) this.frame = nothing
      return
    }
    const to = end ?? Math.max(...ready.map(p => Math.max(p.result.newest, p.result.latest ?? 0, p.feed?.opened ?? 0)))
    const start = spanStart(this.span, to)
    if (end === null) for (const p of ready) p.result.trim(start)
    this.frame = this.frameOf(this.panes.map(p => p.ready ? p.result : null), start, to, this.step, this.options)
    this.frameEnd = to
    this.frameLatest = Math.min(...ready.map(p => p.result.latest ?? 0))
    this.frame.rows = limit(this.frame.rows, this.maxLines, 'highest', r => this.pinned(r.labels)).top
    this.panes.forEach((p, i) => p.lastSamples?.apply(this.frame.rows.filter(r => r.query === i)))
    if (end !== null || !this.session.live.interrupted) for (const p of ready) this.explain(p)
  }

  /** Finds out why a query gives nothing. */
  private explain(p: Pane): void {
    if (p.result.series.size > 0 || (p.result.extremes?.high.series.size ?? 0) > 0) p.hint = null
    else if (!p.hint) {
      p.hint = { text: 'No data in this time range.', instead: [] }
      void suggest(this.server, p.query, this.span).then(hint => {
        if (hint && p.hint) p.hint = hint // data may have arrived in the meantime
        this.changed()
      }, () => undefined) // the hint that there is will do
    }
  }
}
