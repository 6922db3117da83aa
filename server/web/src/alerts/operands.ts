import { treeOf, type Part } from '../explain/tree'

const isAbsence = ({ operation }: Part): boolean => operation === 'absent' || operation === 'absent_over_time'

const hasFilter = (part: Part): boolean => isAbsence(part) || ['comparison', 'unless'].includes(part.operation) || part.operands.some(hasFilter)

/** Returns an expression that always has the series that absent would return. */
function alwaysAbsent({ operands: [operand] }: Part): string {
  return operand?.selector ? `absent(strandline_no_such_metric{${operand.selector.matchers.join(', ')}})` : 'vector(1)'
}

/** Returns an expression for the series that a part would return if all its conditions were met. Its joins are unchanged. */
function unfiltered(part: Part): string {
  const { label, operation, operands } = part
  if (!hasFilter(part) || part.type === 'scalar') return part.query
  if (isAbsence(part)) return alwaysAbsent(part)
  const texts = operands.map(unfiltered)
  const [left = '', right = ''] = texts
  if (operation === 'unless') return left
  if (part.matching) {
    const operator = operation === 'comparison' ? label.replace(/^([=!<>]+)(\s*bool\b)?/i, '$1 bool ') : label
    return `(${left}) ${operator.replace(/\bgroup_(left|right)$/i, '$& ()')} (${right})` // or the operand would be parsed as a list of labels
  }
  if (operation === 'comparison') return operands[0]?.type === 'vector' ? left : right
  if (operation !== '') return `${label} (${texts.join(', ')})`
  if (part.type === 'range') return `(${left})${label}`
  return operands.length === 1 ? `${label}(${left})` : `(${left}) ${label} (${right})`
}

/** Returns the parts that can be empty while the enclosing expression is not, although the alert depends on them. */
function hiddenParts(part: Part): Part[] {
  if (isAbsence(part)) return []
  const operands = part.operation === 'unless' ? part.operands.slice(0, 1) : part.operands
  return operands.flatMap(operand => {
    const isHidden = part.operation === 'scalar' || part.operation === 'or' && operand.operation !== 'or'
    return [...isHidden ? [operand] : [], ...hiddenParts(operand)]
  })
}

/** A part of an alert's expression, and a query that is empty whenever that part has no values to test. */
export interface Operand { text: string, query: string }

/**
 * Returns the parts of an alert's expression that must have values for it to be able to fire. An empty result does not show
 * that, because a join whose labels differ is empty too. It returns null if the expression cannot be parsed.
 */
export function operandsOf(expr: string): Operand[] | null {
  const root = treeOf(expr)
  return root && [...hiddenParts(root), root].filter(p => p.type === 'vector').map(p => ({ text: p.query, query: unfiltered(p) }))
}

/** Returns a query with one series per operand that has values. Its label "operand" is the index. */
export const presenceQuery = (operands: Operand[]): string =>
  operands.map(({ query }, i) => `label_replace(group(${query}), "operand", "${i}", "", "")`).join(' or ')
