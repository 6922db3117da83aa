import { plainSelector } from './extremes'
import { keyOf, withoutName, type Ended, type Matrix, type Row } from './result'
import type { Server } from './server'

/** The maximum step in seconds for which the time at which a series ended is displayed as exact. */
export const maxEndedStep = 60

const minPause = 5000 // ms between two requests

interface EndedRow { key: string, row: Row, ended: Ended }

/**
 * Finds the last samples of a plain selector's series that have ended. Without a stale marker, a series has values for the
 * lookback period after its last sample, so its last point is up to five minutes too late.
 */
export class LastSamples {
  private times = new Map<string, number | undefined>() // by row and last point; undefined if the lookup failed
  private nextRequest = 0 // ms of Date.now

  constructor(private readonly server: Server, private readonly query: string, private readonly step: number,
    private readonly signal: AbortSignal, private readonly changed: () => void) {}

  /** Sets ended.sample in the rows of the query, and requests the times that are not known yet. */
  apply(rows: Row[]): void {
    if (this.step > maxEndedStep) return
    const all = rows.flatMap((row): EndedRow[] => row.ended ? [{ key: `${row.id} ${row.ended.after}`, row, ended: row.ended }] : [])
    const known = all.filter(({ key }) => this.times.has(key))
    const missing = all.filter(({ key }) => !this.times.has(key))
    this.times = new Map(known.map(({ key }) => [key, this.times.get(key)]))
    for (const { key, ended } of known) ended.sample = this.times.get(key)
    if (missing.length > 0 && Date.now() >= this.nextRequest) void this.load(missing)
  }

  private async load(rows: EndedRow[]): Promise<void> {
    this.nextRequest = Infinity
    const selector = plainSelector(this.query)
    if (selector === null) return
    const points = rows.map(r => r.ended.after)
    const params = { query: `timestamp(${selector})`, start: String(Math.min(...points)), end: String(Math.max(...points)), step: String(this.step) }
    // After a failure, the views show the time of the last point, and name it as such.
    const result = await this.server.answer('query_range', params, this.signal, true).then(a => (a.data as Matrix).result, (): Matrix['result'] => [])
    if (this.signal.aborted) return
    const values = new Map(result.map(s => [keyOf(withoutName(s.metric)), s.values]))
    for (const { key, row, ended } of rows) {
      const point = values.get(keyOf(withoutName(row.labels)))?.find(([t]) => t === ended.after)
      this.times.set(key, point ? Number(point[1]) : undefined)
    }
    this.nextRequest = Date.now() + minPause
    this.changed()
  }
}
