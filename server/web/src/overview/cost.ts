import { seconds } from '../format'
import { parser } from '../promql'
import type { Server } from '../server'

/** The overview runs a query automatically only if it selects at most this many series. */
export const maxSeries = 1000

/** The longest range in seconds that such a query can read for each step, and that a panel can set for itself. */
export const maxWindow = 86400

/** A period in Unix seconds. */
export interface Period { start: number, end: number }

export type Client = Pick<Server, 'answer'>

/** Returns the distinct series selectors of some queries. */
export function selectorsIn(queries: string[]): string[] {
  const found = new Set<string>()
  for (const query of queries) parser.parse(query).iterate({
    enter: ({ name, from, to }) => {
      if (name === 'VectorSelector') found.add(query.slice(from, to))
    },
  })
  return [...found]
}

/** Counts the series that match any of the selectors, up to a limit. The server reads only its index. */
export async function countSeries(server: Client, selectors: string[], { start, end }: Period, limit: number, signal: AbortSignal): Promise<number> {
  if (selectors.length === 0) return 0

  const params = { 'match[]': selectors, start: String(start), end: String(end), limit: String(limit) }
  const { data } = await server.answer('series', params, signal, true)
  return (data as unknown[]).length
}

const longestWindow = (query: string): number => Math.max(0, ...[...query.matchAll(/\[\s*(\w+)\s*[:\]]/g)].map(([, text = '']) => seconds(text) ?? 0))

/** Estimates the cost of some queries without running them. */
export async function costOf(server: Client, queries: string[], period: Period, signal: AbortSignal): Promise<'empty' | 'cheap' | 'expensive'> {
  if (queries.some(query => longestWindow(query) > maxWindow)) return 'expensive'

  const count = await countSeries(server, selectorsIn(queries), period, maxSeries + 1, signal)
  if (count === 0) return 'empty'
  return count > maxSeries ? 'expensive' : 'cheap'
}
