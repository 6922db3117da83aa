import { serverNow } from '../clock'
import { matcher } from '../matchers'
import { duration } from '../format'
import { number, type Labels } from '../result'
import type { Params, Server } from '../server'
import type { Span } from '../span'
import { ignoreUsage } from './queries'

/** A label and a value that restrict the cardinality view. The value "" selects series without the label. */
export type Filter = [name: string, value: string]

/** A count at the end and at the start of the time range. added is the number that appeared in between, even if they have ended since. */
export interface Count { name: string, now: number, then: number, added: number }

export interface Size { name: string, value: number }

/** The response of status/tsdb. */
export interface Sizes {
  headStats: { numSeries: number, numLabelPairs: number }
  labelValueCountByLabelName: Size[]
  memoryInBytesByLabelName: Size[]
  seriesCountByLabelValuePair: Size[]
}

const maxCandidates = 200 // the largest metrics, labels or values, from which the rows are chosen
const lookback = 300 // seconds before the time range in which a series must have a sample to count as existing

const maxRows = 50

const escape = (text: string): string => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')

export const oneOf = (label: string, values: string[]): string => matcher(label, '=~', values.map(escape).join('|'))

/** Returns matchers for the label values that contain every word of a search. */
export const containing = (label: string, search: string): string[] => (search.match(/\S+/g) ?? []).map(word => matcher(label, '=~', `(?i).*${escape(word)}.*`))

export const plainSelector = (filters: Filter[], ...more: string[]): string => `{${[...filters.map(([n, v]) => matcher(n, '=', v)), ...more].join(',')}}`

/** Returns a selector for counting series, which is not a use of their metrics. */
export const selectorOf = (filters: Filter[], ...more: string[]): string => plainSelector(filters, ...more, ignoreUsage)

export const countBy = (label: string, selector: string): string => `count by (${JSON.stringify(label)}) (${selector})`

/** Chooses the rows from the sizes in the time range and before it. Half of them are reserved for those that have gained the most. */
function chooseRows(seen: Size[], before: Size[]): Pick<Count, 'name' | 'added'>[] {
  const existing = new Map(before.map(s => [s.name, s.value]))
  const largest = seen.map(({ name, value }) => ({ name, added: Math.max(0, value - (existing.get(name) ?? 0)) }))
  const growing = largest.toSorted((a, b) => b.added - a.added).slice(0, maxRows / 2)
  return [...new Set([...growing, ...largest])].slice(0, maxRows)
}

/** Counts the series that are active at both ends of a time range, and those that appeared in between. */
export class Growth {
  private readonly offset: string
  private readonly end: number

  constructor(private readonly server: Server, private readonly span: Span, private readonly signal: AbortSignal) {
    this.offset = ` offset ${duration(span.range)}`
    this.end = span.end ?? Math.ceil(serverNow()) + 1 // the server's clock is known only to the second
  }

  /** Returns the statistics of the series that exist at any time from the start of the range until a time. They come from the index. */
  async sizes(filters: Filter[], matchers: string[] = [], params: Params = {}, end = this.end): Promise<Sizes> {
    const { data } = await this.server.answer('status/tsdb', {
      limit: String(maxCandidates), start: String(this.end - this.span.range - lookback), end: String(end), ...params,
      ...filters.length + matchers.length > 0 && { 'match[]': selectorOf(filters, ...matchers) },
    }, this.signal, true)
    return data as Sizes
  }

  /** Counts the values of the labels that pass a test, one label at a time to limit the load. */
  async labels(filters: Filter[], isWanted: (label: Size) => boolean): Promise<Count[]> {
    const [seen, before] = await Promise.all([this.sizes(filters), this.sizes(filters, [], {}, this.end - this.span.range)])
    const rows = chooseRows(seen.labelValueCountByLabelName.filter(s => s.name !== '__name__' && isWanted(s)), before.labelValueCountByLabelName)

    const counts: Count[] = []
    for (const row of rows) {
      const values = async (offset: string): Promise<number> => (await this.vector(`count(${countBy(row.name, selectorOf(filters, matcher(row.name, '!=', '')) + offset)})`, '')).get('') ?? 0
      const [now, then] = await Promise.all([values(''), values(this.offset)])
      counts.push({ ...row, now, then })
    }
    return counts
  }

  /** Counts the series per value of a label, for the largest and the fastest-growing values. The label can be __name__. */
  async values(filters: Filter[], label: string, search: string): Promise<Count[]> {
    const valueSizes = async (matchers: string[], end?: number): Promise<Size[]> =>
      (await this.sizes(filters, matchers, { pair_label: label }, end)).seriesCountByLabelValuePair.map(s => ({ ...s, name: s.name.slice(label.length + 1) }))
    const among = (list: { name: string }[]): string => oneOf(label, list.map(s => s.name))

    const seen = await valueSizes([...label === '__name__' ? [] : [matcher(label, '!=', '')], ...containing(label, search)])
    if (seen.length === 0) return []
    const rows = chooseRows(seen, await valueSizes([among(seen)], this.end - this.span.range))

    const selector = selectorOf(filters, among(rows))
    const [now, then] = await Promise.all([this.vector(countBy(label, selector), label), this.vector(countBy(label, selector + this.offset), label)])
    return rows.map(row => ({ ...row, now: now.get(row.name) ?? 0, then: then.get(row.name) ?? 0 }))
  }

  private async vector(query: string, label: string): Promise<Map<string, number>> {
    const { data } = await this.server.answer('query', { query, time: String(this.end) }, this.signal, true)
    return new Map((data as { result: { metric: Labels, value: [number, string] }[] }).result.map(r => [r.metric[label] ?? '', number(r.value[1])]))
  }
}
