import { matcher } from '../matchers'
import { duration } from '../format'
import { number, type Labels } from '../result'
import type { Server } from '../server'
import type { Span } from '../span'
import { ignoreUsage } from './queries'

/** A label and a value that restrict the cardinality view. The value "" selects series without the label. */
export type Filter = [name: string, value: string]

/** A count at the end and at the start of the time range. */
export interface Count { name: string, now: number, then: number }

export const maxRows = 50

const escape = (text: string): string => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')

export const oneOf = (label: string, values: string[]): string => matcher(label, '=~', values.map(escape).join('|'))

/** Returns matchers for the label values that contain every word of a search. */
export const containing = (label: string, search: string): string[] => (search.match(/\S+/g) ?? []).map(word => matcher(label, '=~', `(?i).*${escape(word)}.*`))

export const plainSelector = (filters: Filter[], ...more: string[]): string => `{${[...filters.map(([n, v]) => matcher(n, '=', v)), ...more].join(',')}}`

/** Returns a selector for counting series, which is not a use of their metrics. */
export const selectorOf = (filters: Filter[], ...more: string[]): string => plainSelector(filters, ...more, ignoreUsage)

export const countBy = (label: string, selector: string): string => `count by (${JSON.stringify(label)}) (${selector})`

/** Compares the number of active series at both ends of a time range. */
export class Growth {
  private readonly offset: string

  constructor(private readonly server: Server, private readonly span: Span, private readonly signal: AbortSignal) {
    this.offset = ` offset ${duration(span.range)}`
  }

  /** Counts the series of each of the named metrics. */
  async metrics(filters: Filter[], names: string[]): Promise<Count[]> {
    if (names.length === 0) return []
    const selector = selectorOf(filters, oneOf('__name__', names))
    const [now, then] = await Promise.all([this.vector(countBy('__name__', selector), '__name__'), this.vector(countBy('__name__', selector + this.offset), '__name__')])
    return names.map(name => ({ name, now: now.get(name) ?? 0, then: then.get(name) ?? 0 }))
  }

  /** Counts the values of each of the named labels, one label at a time to limit the load. */
  async labels(filters: Filter[], names: string[]): Promise<Count[]> {
    const counts: Count[] = []
    for (const name of names) {
      const values = async (offset: string): Promise<number> => (await this.vector(`count(${countBy(name, selectorOf(filters, matcher(name, '!=', '')) + offset)})`, '')).get('') ?? 0
      const [now, then] = await Promise.all([values(''), values(this.offset)])
      counts.push({ name, now, then })
    }
    return counts
  }

  /** Counts the series per value of a label, for the largest and the fastest-growing values. */
  async values(filters: Filter[], label: string, search: string): Promise<Count[]> {
    const selector = selectorOf(filters, matcher(label, '!=', ''), ...containing(label, search))
    const [n, t] = [countBy(label, selector), countBy(label, selector + this.offset)]
    const now = await this.vector(`topk(${maxRows / 2}, ${n}) or ${n} and topk(${maxRows / 2}, ${n} - ${t} or ${n})`, label)
    if (now.size === 0) return []
    const then = await this.vector(countBy(label, selectorOf(filters, oneOf(label, [...now.keys()])) + this.offset), label)
    return [...now].map(([name, count]) => ({ name, now: count, then: then.get(name) ?? 0 }))
  }

  private async vector(query: string, label: string): Promise<Map<string, number>> {
    const { data } = await this.server.answer('query', { query, ...this.span.end !== null && { time: String(this.span.end) } }, this.signal, true)
    return new Map((data as { result: { metric: Labels, value: [number, string] }[] }).result.map(r => [r.metric[label] ?? '', number(r.value[1])]))
  }
}
