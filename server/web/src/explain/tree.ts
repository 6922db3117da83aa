import { parser } from '../promql'

type Node = ReturnType<typeof parser.parse>['topNode']

/** How a binary operator matches the series of two vectors. */
export interface Matching {
  clause: string // such as on (job); empty if all labels must be equal
  grouping: string // the modifier of an aggregation that keeps exactly the matched labels
  many: 'left' | 'right' | null // the side that group_left or group_right allows to have duplicates
}

/** The parts of a selector with a metric name. suffix has its range, offset and @ modifier. */
export interface Selector { name: string, matchers: string[], suffix: string }

/** A subexpression of a query. */
export interface Part {
  query: string // can be evaluated on its own
  label: string // its text without the operands
  type: 'vector' | 'range' | 'scalar' | 'string'
  operands: Part[]
  operation: string // a function name in lower case, or "selector", "comparison", "and", "or" or "unless"; otherwise empty
  matching?: Matching
  selector?: Selector
}

const modifiers = ['OffsetExpr', 'StepInvariantExpr', 'AnchoredExpr', 'SmoothedExpr']
const comparisons = ['Eql', 'Neq', 'Gtr', 'Gte', 'Lss', 'Lte']
const setOperators = ['And', 'Or', 'Unless']
const scalarFunctions = ['scalar', 'time', 'pi', 'start', 'end', 'range', 'step']

/**
 * A query, and a copy in which comments and modifiers are replaced with spaces. The editor's grammar has no precedence for
 * modifiers, so it can apply the offset in `a / b offset 1h` to the quotient. The tree is therefore parsed from the copy.
 */
class Source {
  masked: string
  valid = true
  private readonly modifierEnds = new Map<number, number>() // by the end of the preceding token

  constructor(private readonly query: string) {
    this.masked = query
    parser.parse(query).iterate({
      enter: n => {
        if (n.type.isError) this.valid = false
        if (n.name === 'LineComment') this.mask(n.from, n.to)
        if (!modifiers.includes(n.name)) return
        const from = n.node.firstChild?.to ?? n.to
        if (from >= n.to) return
        this.mask(from, n.to)
        this.modifierEnds.set(from, n.to)
      },
    })
  }

  /** Returns the original text between two positions, with the modifiers that follow it. */
  withModifiers(from: number, to: number): string {
    const end = this.modifierEnds.get(to)
    return end === undefined ? this.query.slice(from, to) : this.withModifiers(from, end)
  }

  /** Returns the text between two positions, without comments and modifiers. */
  text(from: number, to: number): string {
    return this.masked.slice(from, to).trim()
  }

  private mask(from: number, to: number): void {
    this.masked = this.masked.slice(0, from) + ' '.repeat(to - from) + this.masked.slice(to)
  }
}

function matchingOf(source: Source, binary: Node): Matching {
  const clause = binary.getChild('MatchingModifierClause')
  const labels = clause?.getChild('GroupingLabels')
  if (!clause || !labels) return { clause: '', grouping: 'without ()', many: null }
  const list = source.text(labels.from, labels.to)
  const many = clause.getChild('GroupLeft') ? 'left' : clause.getChild('GroupRight') ? 'right' : null
  return clause.getChild('On') ? { clause: `on ${list}`, grouping: `by ${list}`, many } : { clause: `ignoring ${list}`, grouping: `without ${list}`, many }
}

function binaryPart(source: Source, node: Node, query: string): Part {
  const [left, right] = node.getChildren('Expr') as [Node, Node]
  const operands = [partOf(source, left), partOf(source, right)]
  const operator = left.nextSibling?.name ?? ''
  return {
    query, operands, label: source.text(left.to, right.from),
    type: operands.every(o => o.type === 'scalar') ? 'scalar' : 'vector',
    operation: comparisons.includes(operator) ? 'comparison' : setOperators.includes(operator) ? operator.toLowerCase() : '',
    ...operands.every(o => o.type === 'vector') && { matching: matchingOf(source, node) },
  }
}

function callPart(source: Source, node: Node, query: string): Part {
  const body = node.getChild('FunctionCallBody') ?? node
  const label = `${source.text(node.from, body.from)} ${source.text(body.to, node.to)}`.trim()
  const operation = /^\w+/.exec(label)?.[0].toLowerCase() ?? ''
  return { query, label, operation, type: scalarFunctions.includes(operation) ? 'scalar' : 'vector', operands: body.getChildren('Expr').map(n => partOf(source, n)) }
}

function selectorPart(source: Source, node: Node, query: string): Part {
  const vector = node.getChild('VectorSelector') ?? node
  const part: Part = { query, label: query, type: node.name === 'MatrixSelector' ? 'range' : 'vector', operands: [], operation: 'selector' }
  const name = vector.getChild('Identifier')
  if (!name) return part
  const list = vector.getChild('LabelMatchers')
  const matchers = ['UnquotedLabelMatcher', 'QuotedLabelMatcher'].flatMap(type => list?.getChildren(type) ?? []).map(m => source.text(m.from, m.to))
  return { ...part, selector: { name: source.text(name.from, name.to), matchers, suffix: source.withModifiers(vector.to, node.to) } }
}

function partOf(source: Source, node: Node): Part {
  const query = source.withModifiers(node.from, node.to)
  const inner = node.getChild('Expr')
  if (node.name === 'BinaryExpr') return binaryPart(source, node, query)
  if (node.name === 'FunctionCall' || node.name === 'AggregateExpr') return callPart(source, node, query)
  if (node.name === 'VectorSelector' || node.name === 'MatrixSelector') return selectorPart(source, node, query)
  if (!inner) return { query, label: query, type: node.name === 'StringLiteral' ? 'string' : 'scalar', operands: [], operation: '' }
  const operand = partOf(source, inner)
  if (node.name === 'SubqueryExpr') return { query, label: source.withModifiers(inner.to, node.to).trim(), type: 'range', operands: [operand], operation: '' }
  if (node.name === 'UnaryExpr') return { query, label: source.text(node.from, inner.from), type: operand.type, operands: [operand], operation: '' }
  return operand // in parentheses
}

/** Splits a query into its subexpressions. It returns null if the query has a syntax error. */
export function treeOf(query: string): Part | null {
  const source = new Source(query)
  const root = source.valid ? parser.parse(source.masked).topNode.getChild('Expr') : null
  return root ? partOf(source, root) : null
}

export const sizeOf = (part: Part): number => part.operands.reduce((n, operand) => n + sizeOf(operand), 1)
