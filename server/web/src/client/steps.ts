import { millis } from './time'

export type Labels = Readonly<Record<string, string>>

export interface Series {
  key: string
  labels: Labels
  kept: boolean // within the limit on series
  last: number // time of its newest value
}

/** A value as the API encodes it: a string, or an object for a native histogram. */
export type Sample = string | object

/** The values of a series at some times. null is a gap. */
export type Values = (number | null)[]

/** The number of observations between two bounds. */
export interface Bucket { low: number, high: number, count: number }

/** A native histogram as the API encodes it. */
interface NativeHistogram { buckets?: [number, string, string, string][] }

/** The result of a range query as the API encodes it. */
export interface Matrix { result: { metric: Labels, values?: [number, string][], histograms?: [number, object][] }[] }

/** The result at one time. */
interface Step {
  series: Series[]
  values: number[]
  total: number // of series, including those that are not kept
  histogram: Map<string, Bucket>
  version: number // see nextVersion
}

export const keyOf = (labels: Labels): string => JSON.stringify(Object.entries(labels).sort(([a], [b]) => a < b ? -1 : 1))

/** Parses a value of the API. */
export function number(v: string): number {
  return v === '+Inf' ? Infinity : v === '-Inf' ? -Infinity : Number(v)
}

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

/** The results of one query at times that are one step apart. */
export class Steps {
  readonly steps = new Map<number, Step>() // by milliseconds
  readonly series = new Map<string, Series>()
  histograms = false // some values are native histograms, which a line cannot show
  newest = -Infinity
  private kept = 0
  private version = 0
  private lastSeries: Series[] = [] // consecutive steps with the same series share this array, which saves memory and lookups

  /** most limits the number of series. Pinned series can exceed it by up to the same number again. */
  constructor(readonly step: number, readonly most: number, private readonly pinned: (labels: Labels) => boolean = () => false) {}

  intern(labels: Labels): Series {
    const key = keyOf(labels)
    const series = this.series.get(key) ?? { key, labels, kept: false, last: -Infinity }
    this.series.set(key, series)
    return series
  }

  /** Returns a version that is higher than all previous ones. A request gets its version before it is sent, because its response can be overtaken. */
  nextVersion(): number {
    return ++this.version
  }

  /** Stores the result at a time, and replaces any previous one. */
  put(t: number, values: [Series, Sample][], version = this.nextVersion()): void {
    const step: Step = { series: [], values: [], total: values.length, histogram: new Map(), version }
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
    this.steps.set(millis(t), step)
    this.newest = Math.max(this.newest, t)
  }

  /** Stores the result of a range query at its times, except for steps that have a higher version. */
  putMatrix(times: number[], matrix: Matrix, version = this.nextVersion()): void {
    const steps = new Map(times.map((t): [number, [Series, Sample][]] => [millis(t), []]))
    for (const { metric, values = [], histograms = [] } of matrix.result) {
      const series = this.intern(metric)
      for (const [t, v] of [...values, ...histograms]) steps.get(millis(t))?.push([series, v])
    }
    for (const [ms, values] of steps) {
      if ((this.steps.get(ms)?.version ?? 0) < version) this.put(ms / 1000, values, version)
    }
  }

  /** Removes the steps and series before a time, which leaves capacity for new series. */
  trim(from: number): void {
    for (const ms of this.steps.keys()) if (ms < millis(from)) this.steps.delete(ms)
    for (const [key, s] of this.series) {
      if (s.last >= from || s.last === -Infinity) continue
      this.series.delete(key)
      if (s.kept) this.kept--
      s.kept = false
      s.last = -Infinity
    }
  }

  /** Returns the number of series that are kept, or that the largest step has if that is higher. */
  total(): number {
    let most = this.kept
    for (const s of this.steps.values()) most = Math.max(most, s.total)
    return most
  }

  /** Copies the steps at some times into one array per series. */
  spread(times: number[], arrayOf: (s: Series) => Values): void {
    let series: Series[] = []
    let targets: Values[] = [] // of those series
    times.forEach((t, i) => {
      const at = this.steps.get(millis(t))
      if (!at) return
      if (at.series !== series) {
        series = at.series
        targets = series.map(arrayOf)
      }
      for (let k = 0; k < targets.length; k++) (targets[k] ?? [])[i] = at.values[k] ?? null
    })
  }
}
