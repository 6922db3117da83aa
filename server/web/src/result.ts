import { stepTimes } from './calendar'
import { keyOf, number, Steps, type Bucket, type Labels, type Sample, type Series, type Values } from './client/steps'
import type { Unit } from './format'
import { ClassicHistograms, mergeBuckets, type ClassicCounts, type StepBuckets } from './histogram'

export { keyOf, number, type Bucket, type Labels, type Matrix, type Sample, type Series } from './client/steps'

/** The maximum number of series that are kept per query, which bounds memory. Views draw only some of them: see limit.ts. */
const maxSeries = 10_000

/** Aggregates of the series of one step that exceed maxSeries. */
export interface Excess { sum: number, min: number, max: number }

/** The figures of one step that are computed from all series, before maxSeries applies. */
interface Aggregates { classic: ClassicCounts, excess: Excess | null }

function excessOf(values: [Series, Sample][]): Excess | null {
  let excess: Excess | null = null
  for (const [series, sample] of values) {
    const value = series.kept || typeof sample !== 'string' ? NaN : number(sample)
    if (Number.isNaN(value)) continue
    excess ??= { sum: 0, min: value, max: value }
    excess.sum += value
    excess.min = Math.min(excess.min, value)
    excess.max = Math.max(excess.max, value)
  }
  return excess
}

/** The steps of one query, and the results that the UI loads in addition to them. */
export class Result extends Steps {
  latest: number | null = null // time of the result of putLatest
  now = Infinity // later steps were in the future when they were requested
  extremes: { low: Result, high: Result } | null = null // per step, without metric names; see extremes.ts
  adjacent = false // the latest result covers only the time since the last step
  dense = false // some series have more samples than steps
  private readonly classic = new ClassicHistograms()
  private readonly aggregates = new WeakMap<object, Aggregates>() // by step, so that they are replaced and trimmed with it

  constructor(step: number, most = maxSeries, pinned?: (labels: Labels) => boolean) {
    super(step, most, pinned)
  }

  override put(t: number, values: [Series, Sample][], version?: number): void {
    super.put(t, values, version)

    const step = this.steps.get(Math.round(t * 1000))
    const aggregates = { classic: this.classic.sum(values), excess: excessOf(values) }
    if (step && (aggregates.classic.size > 0 || aggregates.excess)) this.aggregates.set(step, aggregates)
  }

  /** Returns the histogram buckets of all series at a time, or null if there are none. */
  bucketsAt(t: number): StepBuckets | null {
    const step = this.steps.get(Math.round(t * 1000))
    const classic = step && this.aggregates.get(step)?.classic
    if (!step || !classic && step.histogram.size === 0) return null
    return { native: [...step.histogram.values()], classic: classic ?? new Map<number, number>() }
  }

  excessAt(t: number): Excess | null {
    const step = this.steps.get(Math.round(t * 1000))
    return (step && this.aggregates.get(step)?.excess) ?? null
  }

  /** Returns the number of series that were not kept. If series replace each other, no single step has all of them. */
  excessSeries(): number {
    if (this.series.size <= this.most) return 0
    let count = 0
    for (const s of this.series.values()) if (!s.kept && s.last > -Infinity) count++
    return count
  }

  /** Stores a result from between two steps, and replaces the previous one. */
  putLatest(t: number, values: [Series, Sample][]): void {
    const { newest, latest } = this
    if (latest !== null) this.steps.delete(Math.round(latest * 1000))
    this.put(t, values)
    this.newest = newest
    this.latest = t
  }

  override trim(from: number): void {
    super.trim(from)
    this.extremes?.low.trim(from)
    this.extremes?.high.trim(from)
  }

  override total(): number {
    const excess = this.excessSeries()
    return Math.max(super.total(), excess > 0 ? this.most + excess : 0, this.extremes?.high.total() ?? 0)
  }
}

/** The period in which a series ended: it had a value at `after`, and has none since `before`. */
export interface Ended {
  after: number
  before: number
  sample?: number | undefined // time of its last sample, if known; see lastsample.ts
}

/** A line of the graph, and of the legend. */
export interface Row {
  id: string
  query: number
  unit: Unit
  labels: Labels
  values: (number | null)[]
  band?: { low: Values, high: Values } | undefined // the extremes of the samples since the previous time
  dense?: boolean // its query has more samples than steps
  atStart?: boolean // the first value is at the start of the time range, so its window precedes the range
  partial?: boolean // the last value is from between two steps, so its window overlaps the previous one
  then?: (number | null)[] // what it had some time before
  last: number | null // at the newest evaluated time; null if the series has ended
  ended?: Ended | undefined
  min: number | null
  max: number | null
  avg: number | null
  looks?: Looks
}

/** How a line is drawn, if not by the hash of its labels and for itself. */
export interface Looks {
  colour?: string | undefined // a name of the style sheet
  right?: boolean // has its axis there
  axis?: string // the label of an additional axis, which it shares only with the rows that have the same one
  below?: boolean // zero: for pairs such as sent and received
  stack?: 'normal' | 'percent' | undefined
  draw?: 'lines' | 'bars' | 'points' | undefined
  bound?: 'upper' | 'lower' | undefined // of an envelope, whose area is filled
  log?: boolean // its axis is logarithmic
  min?: number | undefined // the limits of its axis
  max?: number | undefined
}

/** What is drawn: rows over the same times. */
export interface Frame {
  start: number
  end: number
  step: number
  times: number[]
  rows: Row[]
  histograms: Bucket[][] // the sum of all classic and native histograms at each time, including those that have no row
  excess?: ExcessSeries[] // by query; it has holes for the queries within maxSeries
}

/** The series of a query that exceed maxSeries, and therefore have no rows. */
export interface ExcessSeries { count: number, values: (Excess | null)[], last: Excess | null }

export const withoutName = (labels: Labels): Labels => Object.fromEntries(Object.entries(labels).filter(([name]) => name !== '__name__'))

/** Adds the bands to the rows of a result. A series that existed only between two steps gets a new row. */
function addBands(r: Result, times: number[], rows: Row[], addRow: (labels: Labels) => Row): void {
  if (!r.extremes) return
  const byKey = new Map(rows.map(row => [keyOf(withoutName(row.labels)), row]))
  const name = compare(rows.map(row => row.labels)).shared.filter(([label]) => label === '__name__')
  for (const side of ['low', 'high'] as const) r.extremes[side].spread(times.map(t => Math.ceil(t / r.step) * r.step), s => {
    const row = byKey.get(s.key) ?? addRow({ ...Object.fromEntries(name), ...s.labels })
    byKey.set(s.key, row)
    row.band ??= { low: times.map(() => null), high: times.map(() => null) }
    return row.band[side]
  })
}

/** Records when a series without a last value ended. current is the index of the newest evaluated time. */
function setEnded(r: Row, times: number[], current: number, step: number): void {
  const lastIn = (values: Values): number => values.findLastIndex((v, i) => v !== null && i <= current)
  const i = Math.max(lastIn(r.values), lastIn(r.band?.high ?? []) - 1)
  if (i >= 0 || r.band) r.ended = { after: times[i] ?? (times[0] ?? 0) - step, before: times[i + 1] ?? 0 }
}

/** Combines results that have the same step. Times without a value stay gaps. For localDays, see stepTimes. */
export function assemble(results: (Result | null)[], unit: (labels: Labels, query: number) => Unit, start: number, end: number, step: number, localDays = false): Frame {
  const steps = stepTimes(start, end, step, localDays)
  // The latest results share one more point, at the time of the oldest of them.
  const latest = Math.min(...results.flatMap(r => r?.latest ?? []))
  const partial = latest <= end && latest > (steps.at(-1) ?? start)
  // The total of an incomplete step is drawn where that step will end, like those of the other steps.
  const openEnd = partial && results.every(r => r?.adjacent ?? true) ? stepTimes(latest, latest + 2 * step, step, localDays)[0] : undefined
  const times = partial ? [...steps, openEnd ?? latest] : steps
  const buckets = times.map((): StepBuckets[] => [])
  const excess: ExcessSeries[] = []
  const rows = results.flatMap((r, query) => {
    if (!r) return []
    const found = new Map<string, Row>()
    const rowOf = (labels: Labels, key = keyOf(labels)): Row => {
      let row = found.get(key)
      if (!row) found.set(key, row = { id: `${query}${key}`, query, unit: unit(labels, query), labels, values: new Array<number | null>(times.length).fill(null), dense: r.dense, atStart: times[0] === start, partial: partial && openEnd === undefined, last: null, min: null, max: null, avg: null })
      return row
    }
    const own = partial ? [...steps, r.latest ?? latest] : steps
    r.spread(own, s => rowOf(s.labels, s.key).values)
    own.forEach((t, i) => {
      const step = r.bucketsAt(t)
      if (step) buckets[i]?.push(step)
    })
    // Each query has its own newest step, because live results arrive one by one.
    const current = own.findLastIndex(t => (t <= r.now || start > r.now) && r.steps.has(Math.round(t * 1000)))
    // If the range ends in the future, the latest result is newer than that step, but has no point of its own.
    const newestTime = Math.max(own[current] ?? -Infinity, r.latest ?? -Infinity)
    const newest = r.steps.get(Math.round(newestTime * 1000))
    const count = r.excessSeries()
    if (count > 0) excess[query] = { count, values: own.map(t => r.excessAt(t)), last: r.excessAt(newestTime) }
    newest?.series.forEach((s, i) => rowOf(s.labels, s.key).last = newest.values[i] ?? null)
    // All other rows must exist by now, because a band without a row creates one.
    addBands(r, times, [...found.values()], rowOf)
    for (const row of found.values()) if (row.last === null) setEnded(row, times, current, step)
    return [...found.values()]
  })
  rows.forEach(summarize)
  return { start, end: Math.max(end, openEnd ?? end), step, times, rows, histograms: buckets.some(b => b.length > 0) ? mergeBuckets(buckets) : [], excess }
}

/** Sets the minimum, maximum and average value of a row. The minimum and maximum include its band. */
export function summarize(r: Row): void {
  let n = 0, sum = 0, min = Infinity, max = -Infinity
  for (let i = 0, { values } = r; i < values.length; i++) { // faster than an iterator
    const v = values[i] ?? null
    if (v === null || Number.isNaN(v)) continue
    if (v < min) min = v
    if (v > max) max = v
    sum += v
    n++
  }
  if (r.band) {
    for (const v of r.band.low) if (v !== null && v < min) min = v
    for (const v of r.band.high) if (v !== null && v > max) max = v
  }
  if (min <= max) [r.min, r.max] = [min, max]
  if (n > 0) r.avg = sum / n
}

/** Parts the labels of series into those that all share and the names of those that differ. */
export function compare(all: Labels[]): { shared: [string, string][], differ: string[] } {
  const names = new Set(all.flatMap(l => Object.keys(l)))
  const shared: [string, string][] = []
  const differ: string[] = []
  for (const name of [...names].sort()) {
    const value = all[0]?.[name]
    if (value !== undefined && all.every(l => l[name] === value)) shared.push([name, value])
    else differ.push(name)
  }
  return { shared, differ }
}
