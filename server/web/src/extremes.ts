import { stepTimes } from './calendar'
import { selectorsOf } from './interval'
import { parser } from './promql'
import { Result, type Matrix } from './result'
import type { Server } from './server'

/** The maximum number of series of a query whose extremes are loaded. */
export const maxBandSeries = 1000

/** Returns the selector if a query consists of nothing else. */
export function plainSelector(query: string): string | null {
  const node = parser.parse(query).topNode.getChild('Expr')
  return node?.name === 'VectorSelector' ? query.slice(node.from, node.to) : null
}

const stepsPerWindow = 4 // jitter can put two samples into one step, but adds at most one to a window

/** Reports whether a series that a query selects without a range has more samples than steps in some part of a time range. */
export async function isDense(server: Server, query: string, from: number, to: number, step: number, signal: AbortSignal): Promise<boolean> {
  const selectors = selectorsOf([query], false)
  if (selectors.length === 0) return false
  const window = stepsPerWindow * step
  const excess = selectors.map(s => `max(count_over_time(${s}[${window}s])) > ${stepsPerWindow + 1}`).join(' or ')
  const ends = stepTimes(from + 1, to + window, window)
  const { data } = await server.answer('query_range', { query: excess, start: String(ends[0]), end: String(ends.at(-1)), step: String(window) }, signal, true)
  return (data as Matrix).result.length > 0
}

/** Loads the minimum and maximum of a selector's samples for each step, which is stored at the time at which the step ends. */
export class Extremes {
  readonly low: Result
  readonly high: Result
  private loaded = -Infinity // the newest complete step
  private changed = Infinity // the oldest step that late samples may have changed since the last load

  constructor(private readonly server: Server, private readonly selector: string, private readonly step: number) {
    this.low = new Result(step)
    this.high = new Result(step)
  }

  /** Makes the next load include the steps from a time on. */
  invalidate(from: number): void {
    this.changed = Math.min(this.changed, from)
  }

  /**
   * Loads the steps of a time range that are missing or incomplete. The first and the last step use shorter windows, so that
   * samples outside the range do not count. It fails if there are too many series, or series that differ only in their names.
   */
  async load(from: number, to: number, signal: AbortSignal): Promise<void> {
    this.loaded = Math.min(this.loaded, this.changed - this.step)
    this.changed = Infinity
    const steps = stepTimes(from + 1, to, this.step)
    const [first = to, last = from] = [steps[0], steps.at(-1)]
    if (steps.length > 0 && last > this.loaded) {
      await this.fetch([first], first - from, signal)
      await this.fetch(steps.slice(1).filter(t => t >= this.loaded), this.step, signal) // the newest again, for late samples
      this.loaded = last
    }
    if (to > last) await this.fetch([to], to - last, signal)
  }

  private async fetch(times: number[], window: number, signal: AbortSignal): Promise<void> {
    if (times.length === 0) return
    const stepEnd = (t: number): number => Math.ceil(t / this.step) * this.step
    await Promise.all(([['min', this.low], ['max', this.high]] as const).map(async ([name, into]) => {
      const query = `${name}_over_time(${this.selector}[${Math.round(window * 1000)}ms])`
      const { data } = await this.server.answer('query_range', { query, start: String(times[0]), end: String(times.at(-1)), step: String(this.step), limit: String(maxBandSeries + 1) }, signal, true)
      const { result } = data as Matrix
      if (result.length > maxBandSeries) throw new Error(`more than ${maxBandSeries} series`)
      for (const series of result) for (const point of series.values ?? []) point[0] = stepEnd(point[0])
      into.putMatrix(times.map(stepEnd), { result })
    }))
  }
}
