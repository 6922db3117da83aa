import { selector } from '../csv'
import type { Row } from '../result'
import type { Panel } from './model'

export const natural = new Intl.Collator('en', { numeric: true })

/** Compares values for sorting. Missing values and NaN are the lowest. */
export function compareValues(a: number | null, b: number | null): number {
  const rank = (v: number | null): number => v === null || Number.isNaN(v) ? -Infinity : v
  return rank(a) - rank(b) || 0
}

/** Returns the comparison that the outermost function of a query asks for. Range and live queries do not preserve this order. */
function comparisonOf(expr: string): (a: Row, b: Row) => number {
  const name = /^[\s(]*(\w+)\s*\(/.exec(expr)?.[1] ?? ''
  if (name === 'sort_desc' || name === 'topk') return (a, b) => compareValues(b.last, a.last)
  if (name === 'sort' || name === 'bottomk') return (a, b) => compareValues(a.last, b.last)
  const labels = name.startsWith('sort_by_label') ? /((?:,\s*"\w+"\s*)+)[\s)]*$/.exec(expr)?.[1]?.match(/\w+/g) ?? [] : []
  const key = (r: Row): string => [...labels.map(l => r.labels[l] ?? ''), selector(r.labels)].join('\t')
  return (a, b) => (name === 'sort_by_label_desc' ? -1 : 1) * natural.compare(key(a), key(b))
}

/** Reports whether a query specifies the order of its result. */
export const isSorted = (expr: string): boolean => /^[\s(]*(sort\w*|topk|bottomk)\s*\(/.test(expr)

/** Sorts series by query, and within a query as an instant query would return them. */
export function inQueryOrder<R extends Row>(panel: Panel, rows: R[]): R[] {
  const comparisons = (panel.queries ?? []).map(q => comparisonOf(q.expr))
  return rows.toSorted((a, b) => a.query - b.query || (comparisons[a.query]?.(a, b) ?? 0))
}
