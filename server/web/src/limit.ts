import { plural } from './format'
import { summarize, type Row } from './result'

/** The maximum number of series per query that Explore draws. */
export const exploreLimit = 1000

export const rankings = ['highest', 'lowest', 'most changed'] as const
export type Ranking = typeof rankings[number]

/** Scores a series: a higher score is more important. Peaks count rather than averages, so that a short spike is not missed. */
function score({ min, max }: Row, ranking: Ranking): number {
  if (min === null || max === null) return -Infinity
  return ranking === 'highest' ? max : ranking === 'lowest' ? -min : max - min || 0
}

/** Keeps the top series of each query, in their original order. Pinned series rank first. The others are returned in one group per query. */
export function limit<R extends Row>(rows: R[], count: number, ranking: Ranking, pinned: (row: R) => boolean = () => false): { top: R[], rest: R[][] } {
  if (rows.length <= count) return { top: rows, rest: [] }
  const first = new Set(rows.filter(pinned))
  const rest = [...new Set(rows.map(r => r.query))]
    .map(query => rows.filter(r => r.query === query).sort((a, b) => Number(first.has(b)) - Number(first.has(a)) || score(b, ranking) - score(a, ranking) || 0).slice(count))
    .filter(group => group.length > 0)
  const omitted = new Set(rest.flat())
  return { top: omitted.size === 0 ? rows : rows.filter(r => !omitted.has(r)), rest }
}

/** Summarizes omitted series as their maximum and minimum, or as their sum if they are stacked, so that the total stays correct. */
export function envelope<R extends Row>(group: R[]): (R & { name: string })[] {
  const [first] = group
  if (!first) return []
  const combine = (what: string, f: (a: number, b: number) => number, bound?: 'upper' | 'lower'): R & { name: string } => {
    const merge = (a: number | null, b: number | null): number | null => b === null || Number.isNaN(b) ? a : a === null ? b : f(a, b)
    const values = first.values.map((): number | null => null)
    for (const r of group) r.values.forEach((v, i) => values[i] = merge(values[i] ?? null, v))
    const last = group.map(r => r.last).reduce(merge, null)
    const name = `${what} of ${plural(group.length, 'other series', 'other series')}`
    const row: R & { name: string } = { ...first, id: `${first.query}${what}`, name, labels: {}, values, last, ended: undefined, band: undefined, min: null, max: null, avg: null, looks: { ...first.looks, colour: '--quiet', bound } }
    summarize(row)
    if (bound === 'upper') row.max = group.map(r => r.max).reduce(merge, null) // these include the bands
    if (bound === 'lower') row.min = group.map(r => r.min).reduce(merge, null)
    return row
  }
  return first.looks?.stack ? [combine('Sum', (a, b) => a + b)] : [combine('Max', Math.max, 'upper'), combine('Min', Math.min, 'lower')]
}
