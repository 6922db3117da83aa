import { parser } from '@prometheus-io/lezer-promql'
import { duration, seconds } from '../format'
import type { Labels } from '../result'
import type { StoredRule } from './stored'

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

export type Pairs = [string, string][]

/** The contents of the rule editor. */
export interface Draft {
  rule: StoredRule // its expr lacks the threshold, and its labels and annotations are replaced by those below
  sign: string | null // of the comparison with the threshold; "": none; null: depends on the query
  threshold: string
  labels: Pairs
  annotations: Pairs
  base: StoredRule | null // the stored rule when editing began; null for a new rule
}

export const newDraft = (query: string): Draft => ({
  rule: { alert: '', expr: query, for: '5m' }, sign: null, threshold: '', base: null,
  labels: [['severity', 'warning']], annotations: [['summary', ''], ['runbook_url', '']],
})

export const draftOf = (rule: StoredRule, base: StoredRule | null = rule): Draft =>
  ({ rule, sign: '', threshold: '', base, labels: Object.entries(rule.labels ?? {}), annotations: Object.entries(rule.annotations ?? {}) })

export const signOf = ({ sign, rule }: Draft): string => sign ?? (hasCondition(rule.expr) ? '' : '>')

/** Returns the whole expression, or "" while the query or the threshold is missing. */
export function expressionOf(draft: Draft): string {
  const sign = signOf(draft)
  if (draft.rule.expr.trim() === '') return ''
  if (sign === '') return draft.rule.expr
  return draft.threshold === '' ? '' : withThreshold(draft.rule.expr, sign, draft.threshold)
}

/** Returns the pending period in seconds, or null if it is invalid. */
export const pendingOf = ({ rule }: Draft): number | null => rule.for?.trim() ? seconds(rule.for) : 0

// An empty label is kept, because it removes a label of the series. An empty annotation has no effect.
const labelsOf = (draft: Draft): Pairs => draft.labels.filter(([name, value]) => name + value !== '')
const annotationsOf = (draft: Draft): Pairs => draft.annotations.filter(([, value]) => value !== '')

/** Returns the rule that a draft describes, including the fields that the editor does not show. */
export function ruleOfDraft(draft: Draft): StoredRule {
  const objectOf = (pairs: Pairs): Labels => Object.fromEntries(pairs.map(([name, value]) => [name.trim(), value]))
  const rule = { ...draft.rule, expr: expressionOf(draft), labels: objectOf(labelsOf(draft)), annotations: objectOf(annotationsOf(draft)) }
  if (rule.alert !== undefined) rule.alert = rule.alert.trim()
  if (rule.record !== undefined) rule.record = rule.record.trim()
  const period = draft.rule.for?.trim() ?? ''
  if (!pendingOf(draft)) delete rule.for
  else rule.for = /^[\d.]+$/.test(period) ? duration(Number(period)) : period // the server requires a unit
  return rule
}

/** Returns why a draft cannot be saved, or "". The server validates everything else. */
export function problemOf(draft: Draft): string {
  if (draft.rule.expr.trim() === '') return 'Enter a query.'
  if (expressionOf(draft) === '') return 'Enter a threshold.'
  if (pendingOf(draft) === null) return 'Enter a pending period such as 30s, 5m or 1h.'
  for (const pairs of [labelsOf(draft), annotationsOf(draft)]) {
    const names = new Set(pairs.map(([name]) => name.trim()))
    if (names.has('')) return 'Enter a name for each label and annotation.'
    if (names.size < pairs.length) return 'Enter each label and annotation only once.'
  }
  return ''
}

/** Formats a string as a YAML scalar. JSON strings are valid YAML. */
const scalar = (s: string): string => /[\n\r\t]/.test(s) ? JSON.stringify(s) : `'${s.replaceAll("'", "''")}'`

function mapping(key: string, values: Labels = {}): string[] {
  const lines = Object.entries(values).map(([name, value]) => `      ${/^(?!null$)[a-z_]\w*$/i.test(name) ? name : scalar(name)}: ${scalar(value)}`)
  return lines.length === 0 ? [] : [`    ${key}:`, ...lines]
}

/** Returns a Prometheus rule file with one rule. */
export const ruleFile = (group: string, rule: StoredRule): string => [
  'groups:', `- name: ${scalar(group)}`, '  rules:',
  rule.alert === undefined ? `  - record: ${scalar(rule.record ?? '')}` : `  - alert: ${scalar(rule.alert)}`,
  `    expr: ${scalar(rule.expr)}`,
  ...rule.for ? [`    for: ${rule.for}`] : [],
  ...rule.keep_firing_for ? [`    keep_firing_for: ${rule.keep_firing_for}`] : [],
  ...mapping('labels', rule.labels), ...mapping('annotations', rule.annotations), '',
].join('\n')
