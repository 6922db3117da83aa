import type { Unit } from './format'

export type Labels = Readonly<Record<string, string>>

/** The maximum number of series that are kept per query, which bounds memory. Views draw only some of them: see limit.ts. */
const maxSeries = 10_000

export interface Series {
  key: string
  labels: Labels
  kept: boolean // within maxSeries
  last: number // time of its newest value
}

/** A value as the API gives it: a string, or an object for a native histogram. */
export type Sample = string | object

/** The number of observations between two bounds. */
export interface Bucket { low: number, high: number, count: number }

/** A native histogram as the API encodes it. */
interface NativeHistogram { buckets?: [number, string, string, string][] }

/** Adds the buckets of a native histogram to sums, merging buckets that have the same bounds. */
function addHistogram(sums: Map<string, Bucket>, histogram: NativeHistogram): void {
  for (const [, low, high, count] of histogram.buckets ?? []) {
    const bucket = { low: number(low), high: number(high), count: Number(count) }
    const key = `${bucket.low} ${bucket.high}`
    const sum = sums.get(key)
    if (sum) sum.count += bucket.count
    else sums.set(key, bucket)
  }
}

/** One result: who has which value. */
interface Step { series: Series[], values: number[], total: number, histogram: Map<string, Bucket> }

export const keyOf = (labels: Labels): string => JSON.stringify(Object.entries(labels).sort(([a], [b]) => a < b ? -1 : 1))

/** The results of one query at times that are one step apart. A step that comes again replaces the older one. */
export class Result {
  readonly steps = new Map<number, Step>() // by milliseconds
  readonly series = new Map<string, Series>()
  histograms = false // there are some, which no line can show
  newest = -Infinity
  latest: number | null = null // time of the result of putLatest
  begun = Infinity // what a live query was asked to begin with
  private kept = 0
  private lastSeries: Series[] = [] // consecutive steps with the same series share this array, which saves memory and lookups

  /** Pinned series can exceed the limit by up to the same number again. */
  constructor(readonly step: number, readonly most = maxSeries, private readonly pinned: (labels: Labels) => boolean = () => false) {}

  intern(labels: Labels): Series {
    const key = keyOf(labels)
    let s = this.series.get(key)
    if (!s) this.series.set(key, s = { key, labels, kept: false, last: -Infinity })
    return s
  }

  put(t: number, values: [Series, Sample][]): void {
    const step: Step = { series: [], values: [], total: values.length, histogram: new Map() }
    for (const [s, v] of values) {
      if (typeof v !== 'string') {
        this.histograms = true
        addHistogram(step.histogram, v)
        continue
      }
      s.last = Math.max(s.last, t)
      if (!s.kept) {
        if (this.kept >= this.most && (this.kept >= 2 * this.most || !this.pinned(s.labels))) continue
        s.kept = true
        this.kept++
        this.series.set(s.key, s) // it may have been trimmed
      }
      step.series.push(s)
      step.values.push(number(v))
    }
    if (step.series.length === this.lastSeries.length && step.series.every((s, i) => s === this.lastSeries[i])) step.series = this.lastSeries
    this.lastSeries = step.series
    this.steps.set(Math.round(t * 1000), step)
    this.newest = Math.max(this.newest, t)
  }

  /** Stores a result from between two steps, and replaces the previous one. */
  putLatest(t: number, values: [Series, Sample][]): void {
    const { newest, latest } = this
    if (latest !== null) this.steps.delete(Math.round(latest * 1000))
    this.put(t, values)
    this.newest = newest
    this.latest = t
  }

  /** Forgets what lies before a time, so that new series find room. */
  trim(from: number): void {
    for (const ms of this.steps.keys()) if (ms < from * 1000) this.steps.delete(ms)
    for (const [key, s] of this.series) {
      if (s.last >= from || s.last === -Infinity) continue
      this.series.delete(key)
      if (s.kept) this.kept--
      s.kept = false
      s.last = -Infinity
    }
  }

  /** Reports whether a live query over a range still gets the steps that it was asked to begin with. */
  backfills(range: number): boolean {
    return Number.isFinite(this.begun) && this.newest < this.begun + range - 3 * this.step
  }

  /** How many series the largest step of all has. */
  total(): number {
    let most = 0
    for (const s of this.steps.values()) most = Math.max(most, s.total)
    return Math.max(most, this.kept)
  }
}

export function number(v: string): number {
  return v === '+Inf' ? Infinity : v === '-Inf' ? -Infinity : Number(v)
}

/** A line of the graph, and of the legend. */
export interface Row {
  id: string
  query: number
  unit: Unit
  labels: Labels
  values: (number | null)[]
  partial?: boolean // the last value is from between two steps, so its window overlaps the previous one
  then?: (number | null)[] // what it had some time before
  last: number | null
  min: number | null
  max: number | null
  avg: number | null
  looks?: Looks
}

/** How a line is drawn, if not by the hash of its labels and for itself. */
export interface Looks {
  colour?: string | undefined // a name of the style sheet
  right?: boolean // has its axis there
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
  histograms: Bucket[][] // of native ones, added up, at each time
}

/** Lays results of one step over each other. Times without a value stay gaps. */
export function assemble(results: (Result | null)[], unit: (labels: Labels, query: number) => Unit, start: number, end: number, step: number): Frame {
  const first = Math.ceil(Math.round(start * 1000) / Math.round(step * 1000))
  const count = Math.max(0, Math.floor(Math.round(end * 1000) / Math.round(step * 1000)) - first + 1)
  const times = Array.from({ length: count }, (_, i) => (first + i) * step)
  // The latest results share one more point, at the time of the oldest of them.
  const latest = Math.min(...results.flatMap(r => r?.latest ?? []))
  const partial = latest <= end && latest > (times.at(-1) ?? start)
  if (partial) times.push(latest)
  const rows: Row[] = []
  const histograms: Bucket[][] = times.map(() => [])
  results.forEach((r, query) => {
    if (!r) return
    const found = new Map<Series, Row>()
    const rowOf = (s: Series): Row => {
      let row = found.get(s)
      if (!row) {
        row = { id: `${query}${s.key}`, query, unit: unit(s.labels, query), labels: s.labels, values: new Array<number | null>(times.length).fill(null), partial, last: null, min: null, max: null, avg: null }
        found.set(s, row)
        rows.push(row)
      }
      return row
    }
    let series: Series[] = []
    let targets: Row['values'][] = [] // of those series
    times.forEach((t, i) => {
      const at = r.steps.get(Math.round((i === count ? r.latest ?? t : t) * 1000))
      if (!at) return
      if (at.histogram.size > 0) histograms[i]?.push(...at.histogram.values())
      if (at.series !== series) targets = (series = at.series).map(s => rowOf(s).values)
      for (let k = 0; k < targets.length; k++) (targets[k] ?? [])[i] = at.values[k] ?? null
    })
  })
  rows.forEach(summarize)
  return { start, end, step, times, rows, histograms }
}

/** Sets the last, minimum, maximum and average value of a row. */
export function summarize(r: Row): void {
  let n = 0, sum = 0, min = Infinity, max = -Infinity
  for (const v of r.values) {
    if (v === null || Number.isNaN(v)) continue
    if (v < min) min = v
    if (v > max) max = v
    sum += v
    n++
  }
  r.last = r.values.findLast(v => v !== null) ?? null
  if (n === 0) return
  r.min = min
  r.max = max
  r.avg = sum / n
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
