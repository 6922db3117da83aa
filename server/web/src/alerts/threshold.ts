import type { Unit } from '../format'
import { parser } from '../promql'
import { unitOf } from '../suggest'

type Node = ReturnType<typeof parser.parse>['topNode']

/** The signs of the comparison operators, and the signs that have the same effect if the operands are swapped. */
const signs: Record<string, [string, string]> = { Gtr: ['>', '<'], Gte: ['>=', '<='], Lss: ['<', '>'], Lte: ['<=', '>='], Eql: ['==', '=='], Neq: ['!=', '!='] }

/** An expression that compares a query with a number. */
export interface Comparison { query: string, sign: string, threshold: string }

function childrenOf(node: Node): Node[] {
  const children: Node[] = []
  for (let c = node.firstChild; c; c = c.nextSibling) children.push(c)
  return children
}

/** Returns the operands, the operator and the modifiers of an expression's outermost binary operation, if it has one. */
function operationOf(expr: string, ignoreParentheses: boolean): Node[] {
  let node: Node | undefined = parser.parse(expr).topNode
  while (node && (node.type.isTop || ignoreParentheses && node.name === 'ParenExpr')) node = childrenOf(node).find(c => c.name !== 'LineComment')
  return node?.name === 'BinaryExpr' ? childrenOf(node).filter(c => c.name !== 'LineComment') : []
}

/** Splits an expression into its query and its numeric threshold. It returns null for any other expression. */
export function comparisonOf(expr: string): Comparison | null {
  const nodes = operationOf(expr, true)
  const [left = '', , right = '', modifier] = nodes.map(n => expr.slice(n.from, n.to))
  const [sign, swapped] = signs[nodes[1]?.name ?? ''] ?? []
  if (!sign || !swapped || modifier !== undefined) return null
  const isNumber = (text: string): boolean => /^[-+]?([\d.]+(e[-+]?\d+)?|(\d+(ms|[smhdwy]))+)$/i.test(text)
  if (isNumber(right)) return { query: left, sign, threshold: right }
  return isNumber(left) ? { query: right, sign: swapped, threshold: left } : null
}

/** Returns the part of an expression that provides its values. The right side of `and` and `unless` only filters them. */
export function valueSource(expr: string): string {
  const [left, operator] = operationOf(expr, true)
  const isFilter = operator?.name === 'And' || operator?.name === 'Unless'
  return left && isFilter ? valueSource(expr.slice(left.from, left.to)) : expr
}

/** Returns the operands of a subtraction, or null for any other expression. */
export function differenceOf(expr: string): [string, string] | null {
  const nodes = operationOf(expr, true)
  const texts = nodes.map(n => expr.slice(n.from, n.to))
  return nodes[1]?.name === 'Sub' ? [texts[0] ?? '', texts.at(-1) ?? ''] : null
}

/** Reports whether a query already filters its results, so that it needs no threshold. */
export const hasCondition = (query: string): boolean =>
  /^(Gtr|Lss|Gte|Lte|Eql|Neq|And|Or|Unless)$/.test(operationOf(query, false)[1]?.name ?? '') || /^\s*absent(_over_time)?\s*\(/.test(query) || comparisonOf(query) !== null

/** Appends a comparison to a query. */
export function withThreshold(query: string, sign: string, threshold: string): string {
  const text = query.trim() + (/#.*$/.test(query.trim()) ? '\n' : '') // a comment extends to the end of the line
  return `${hasCondition(query) ? `(${text})` : text} ${sign} ${threshold}`
}

/** Returns the unit in which a threshold is compared with a query. It also recognizes the common units that are not base units. */
export function thresholdUnit(query: string): Unit {
  if (/(^|[^\w.])100\s*[*-]\s*[^\d\s]|\*\s*100(?![\w.])|_percent(age)?\b/.test(query)) return 'percent'
  const unit = unitOf(query)
  return unit === '' && /_(milliseconds|ms)(_bucket|_sum)?\b/.test(query) ? 'milliseconds' : unit
}
