import { keyOf, number, type Bucket, type Sample, type Series } from './client/steps'

/** The number of observations in the buckets of classic histograms at one time, by upper bound. They are not cumulative. */
export type ClassicCounts = Map<number, number>

/** The buckets of one query at one time. */
export interface StepBuckets { native: Bucket[], classic: ClassicCounts }

/** Reports whether a frame has something that a heatmap can show. */
export const heats = ({ histograms }: { histograms: Bucket[][] }): boolean => histograms.some(h => h.length > 0)

/** Adds up the series that have an le label. */
export class ClassicHistograms {
  private readonly parsed = new WeakMap<Series, { histogram: string, le: number }>()

  /** Returns the counts of one step. Each histogram is differenced separately, because they can have different bounds. */
  sum(values: [Series, Sample][]): ClassicCounts {
    const histograms = new Map<string, [le: number, cumulative: number][]>()
    for (const [series, value] of values) {
      if (series.labels.le === undefined || typeof value !== 'string') continue
      const { histogram, le } = this.parse(series)
      const cumulative = number(value)
      if (Number.isNaN(le) || !Number.isFinite(cumulative)) continue

      const buckets = histograms.get(histogram)
      if (buckets) buckets.push([le, cumulative])
      else histograms.set(histogram, [[le, cumulative]])
    }

    const counts: ClassicCounts = new Map()
    for (const buckets of histograms.values()) {
      let below = 0
      for (const [le, cumulative] of buckets.sort(([a], [b]) => a - b)) {
        counts.set(le, (counts.get(le) ?? 0) + Math.max(0, cumulative - below))
        below = Math.max(below, cumulative)
      }
    }
    return counts
  }

  private parse(series: Series): { histogram: string, le: number } {
    let parsed = this.parsed.get(series)
    if (!parsed) {
      const { le = '', ...others } = series.labels
      parsed = { histogram: keyOf(others), le: number(le) }
      this.parsed.set(series, parsed)
    }
    return parsed
  }
}

/** Adds up the buckets of all queries at each time. A classic bucket starts at the next lower bound that occurs at any time. */
export function mergeBuckets(steps: StepBuckets[][]): Bucket[][] {
  const bounds = [...new Set(steps.flat().flatMap(step => [...step.classic.keys()]))].sort((a, b) => a - b)
  const lows = new Map(bounds.map((high, i) => [high, bounds[i - 1] ?? (high > 0 ? 0 : -Infinity)]))

  return steps.map(queries => {
    const sums = new Map<string, Bucket>()
    const add = ({ low, high, count }: Bucket): void => {
      const key = `${low} ${high}`
      sums.set(key, { low, high, count: count + (sums.get(key)?.count ?? 0) })
    }
    for (const { native, classic } of queries) {
      native.forEach(add)
      for (const [high, count] of classic) add({ low: lows.get(high) ?? 0, high, count })
    }
    return [...sums.values()]
  })
}
