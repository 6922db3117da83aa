import { plural } from './format'
import { summarize, type ExcessSeries, type Row } from './result'
import { stacksDown } from './stack'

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

/**
 * Summarizes the omitted series of a query as their maximum and minimum, or as their sum if they are stacked, so that the total
 * stays correct. Each axis and each stack has its own summary. The series that have no rows count toward the largest one.
 */
export function envelope<R extends Row>(omitted: R[], excess?: ExcessSeries): (R & { name: string })[] {
  const groups = new Map<string, R[]>()
  for (const r of omitted) {
    const key = JSON.stringify([r.unit, r.looks?.right, r.looks?.below, r.looks?.stack, stacksDown(r)])
    const group = groups.get(key)
    if (group) group.push(r)
    else groups.set(key, [r])
  }
  return [...groups].sort(([, a], [, b]) => b.length - a.length).flatMap(([key, group], i) => summarizeGroup(key, group, i === 0 ? excess : undefined))
}

const aggregations = {
  sum: { title: 'Sum', combine: (a: number, b: number) => a + b, bound: undefined },
  max: { title: 'Max', combine: Math.max, bound: 'upper' },
  min: { title: 'Min', combine: Math.min, bound: 'lower' },
} as const

function summarizeGroup<R extends Row>(key: string, group: R[], excess?: ExcessSeries): (R & { name: string })[] {
  const [first] = group
  if (!first) return []

  return (first.looks?.stack ? ['sum'] as const : ['max', 'min'] as const).map(kind => {
    const { title, combine, bound } = aggregations[kind]
    const merge = (a: number | null, b: number | null): number | null => b === null || Number.isNaN(b) ? a : a === null ? b : combine(a, b)
    const values = first.values.map((_, i) => excess?.values[i]?.[kind] ?? null)
    for (const r of group) r.values.forEach((v, i) => values[i] = merge(values[i] ?? null, v))
    const last = group.map(r => r.last).reduce(merge, excess?.last?.[kind] ?? null)

    const name = `${title} of ${plural(group.length + (excess?.count ?? 0), 'other series', 'other series')}`
    const row: R & { name: string } = { ...first, id: `${first.query}${title}${key}`, name, labels: {}, values, last, ended: undefined, band: undefined, min: null, max: null, avg: null, looks: { ...first.looks, colour: '--quiet', bound } }
    summarize(row)
    if (kind !== 'sum') row[kind] = group.map(r => r[kind]).reduce(merge, row[kind]) // these include the bands
    return row
  })
}
