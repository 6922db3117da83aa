import { parser } from '@prometheus-io/lezer-promql'
import { duration } from '../format'

/** Returns the name of the top-level binary operator of a query, or "". */
function operatorOf(query: string): string {
  const top = parser.parse(query).topNode.firstChild
  return top?.name === 'BinaryExpr' ? top.firstChild?.nextSibling?.name ?? '' : ''
}

/** Reports whether a query already filters its results, so that it needs no threshold. */
export const hasCondition = (query: string): boolean => /^(Gtr|Lss|Gte|Lte|Eql|Neq|And|Or|Unless)$/.test(operatorOf(query)) || /^\s*absent(_over_time)?\s*\(/.test(query)

/** Appends a comparison to a query. */
export function withThreshold(query: string, sign: string, threshold: string): string {
  const text = query.trim() + (/#.*$/.test(query.trim()) ? '\n' : '') // a comment extends to the end of the line
  return `${hasCondition(query) ? `(${text})` : text} ${sign} ${threshold}`
}

/** Formats a string as a YAML scalar. JSON strings are valid YAML. */
const scalar = (s: string): string => /[\n\t]/.test(s) ? JSON.stringify(s) : `'${s.replaceAll("'", "''")}'`

export interface Draft { name: string, expr: string, pending: number, severity: string, summary: string }

/** Returns a Prometheus rule file with one alerting rule. */
export const ruleFile = ({ name, expr, pending, severity, summary }: Draft): string => [
  'groups:', `- name: ${scalar(name)}`, '  rules:', `  - alert: ${scalar(name)}`, `    expr: ${scalar(expr)}`,
  ...pending > 0 ? [`    for: ${duration(pending)}`] : [],
  ...severity === '' ? [] : ['    labels:', `      severity: ${scalar(severity)}`],
  ...summary === '' ? [] : ['    annotations:', `      summary: ${scalar(summary)}`], '',
].join('\n')
