import { seconds } from './format'
import { parser } from './promql'
import type { Span } from './span'
import type { View } from './view'

type Node = ReturnType<typeof parser.parse>['topNode']

/** One condition of an alert: what is measured, and the value that it must not pass. */
export interface Condition { expr: string, limit: number | null }

const compares = new Set(['Gtr', 'Lss', 'Gte', 'Lte', 'Eql', 'Neq'])
const joins = new Set(['And', 'Or', 'Unless'])

/** Parts the expression of an alert into its conditions. */
export function conditions(query: string): Condition[] {
  const text = (n: Node): string => query.slice(n.from, n.to)
  const limit = (n: Node | null | undefined): number | null => {
    const bare = n ? text(n).replace(/^\((.*)\)$/s, '$1').trim() : ''
    return /^[-+]?[\d.]+(e[-+]?\d+)?$/i.test(bare) ? Number(bare) : seconds(bare)
  }
  const parts = (n: Node): Condition[] => {
    if (n.name === 'ParenExpr' && n.firstChild) return parts(n.firstChild)
    const left = n.firstChild
    const right = n.lastChild
    const op = left?.nextSibling?.name ?? ''
    if (n.name !== 'BinaryExpr' || !left || !right) return [{ expr: text(n), limit: null }]
    if (joins.has(op)) return [...parts(left), ...parts(right)]
    if (!compares.has(op)) return [{ expr: text(n), limit: null }]
    const [low, high] = [limit(left), limit(right)]
    if (high !== null) return [{ expr: text(left), limit: high }]
    if (low !== null) return [{ expr: text(right), limit: low }]
    return [{ expr: text(left), limit: null }, { expr: text(right), limit: null }]
  }
  const top = parser.parse(query).topNode.firstChild
  return top ? parts(top) : [{ expr: query, limit: null }]
}

const before = 900

/** Returns the time range that shows how an alert began. It is live if that was recent. */
export function incidentSpan(since: number, now: number): Span {
  const range = [1800, 3600, 2 * 3600, 3 * 3600].find(r => r >= now - since + before)
  return range === undefined ? { range: 3600, end: since + 3600 - before } : { range, end: null }
}

/** What the link of an alert opens: what it measures, around the time when it began. */
export function openIncident(v: View, since: number, now: number): View {
  const found = v.queries.flatMap(conditions)
  return {
    ...v, show: 'graph', events: true,
    queries: found.map(c => c.expr), limits: found.map(c => c.limit),
    ...incidentSpan(since, now),
  }
}
