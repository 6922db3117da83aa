import { duration, seconds } from '../format'
import { parseQuantity, typedSeconds, type Quantity } from '../quantity'
import type { Labels } from '../result'
import type { StoredRule, Webhook } from './stored'
import { comparisonOf, hasCondition, thresholdUnit, withThreshold } from './threshold'

export type Pairs = [string, string][]

/** The contents of the rule editor. */
export interface Draft {
  rule: StoredRule // its expr lacks the threshold, and its labels and annotations are replaced by those below
  sign: string | null // of the comparison with the threshold; "": none; null: depends on the query
  threshold: string // as typed, with an optional unit
  source?: string // the expression from which the query, the sign and the threshold were taken
  labels: Pairs
  annotations: Pairs
  base: StoredRule | null // the stored rule when editing began; null for a new rule
}

export const newDraft = (query: string): Draft => ({
  rule: { alert: '', expr: query, for: '5m' }, sign: null, threshold: '', base: null,
  labels: [['severity', 'warning']], annotations: [['summary', ''], ['runbook_url', '']],
})

/** Moves the threshold of a draft's expression to its own field, unless that would lose a comment or leave another condition in the query. */
function withThresholdField(draft: Draft): Draft {
  const source = draft.rule.expr
  const parts = comparisonOf(source)
  if (!parts || hasCondition(parts.query) || source.replace(parts.query, '').includes('#')) return draft
  return { ...draft, rule: { ...draft.rule, expr: parts.query }, sign: null, threshold: parts.threshold, source }
}

export function draftOf(rule: StoredRule, base: StoredRule | null = rule): Draft {
  const draft = { rule, sign: '', threshold: '', base, labels: Object.entries(rule.labels ?? {}), annotations: Object.entries(rule.annotations ?? {}) }
  return rule.alert === undefined ? draft : withThresholdField(draft)
}

/** Replaces the stored webhook of a draft, or removes it. */
export function withStoredWebhook(draft: Draft, webhook: Webhook | undefined): Draft {
  const rule = { ...draft.rule }
  if (webhook) rule.webhook = webhook
  else delete rule.webhook
  return { ...draft, rule }
}

/** Returns the sign of the comparison with the threshold field, or "". A query that has its own threshold never gets a second one. */
export function signOf({ sign, rule, source = '' }: Draft): string {
  if (comparisonOf(rule.expr)) return ''
  return sign ?? (hasCondition(rule.expr) ? '' : comparisonOf(source)?.sign ?? '>')
}

/** Selects a sign. If the query has its own threshold, that moves to the threshold field. */
export const withSign = (draft: Draft, sign: string): Draft => ({ ...sign === '' ? draft : withThresholdField(draft), sign })

const thresholdOf = ({ threshold, rule }: Draft): Quantity => parseQuantity(threshold, thresholdUnit(rule.expr))

/** Returns the whole expression, or "" while the query or a valid threshold is missing. An unchanged expression keeps its text. */
export function expressionOf(draft: Draft): string {
  const sign = signOf(draft)
  if (draft.rule.expr.trim() === '') return ''
  if (sign === '') return draft.rule.expr
  const { source = '', threshold } = draft
  const original = comparisonOf(source)
  if (original?.query === draft.rule.expr && original.sign === sign && original.threshold === threshold) return source
  const { value } = thresholdOf(draft)
  return value === undefined ? '' : withThreshold(draft.rule.expr, sign, String(value))
}

/** Returns the pending period in seconds, or null if it is invalid. */
export const pendingOf = ({ rule }: Draft): number | null => rule.for?.trim() ? typedSeconds(rule.for) : 0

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
  const pending = pendingOf(draft)
  if (period === '' || pending === null) delete rule.for
  else rule.for = /[a-z]$/.test(period) && seconds(period) !== null ? period : duration(pending) // the server requires the syntax of PromQL
  return rule
}

/** Returns why a draft cannot be saved, or "". The server validates everything else. */
export function problemOf(draft: Draft): string {
  if (draft.rule.expr.trim() === '') return 'Enter a query.'
  if (expressionOf(draft) === '') return draft.threshold.trim() === '' ? 'Enter a threshold.' : `The threshold is invalid. ${thresholdOf(draft).error ?? ''}`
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
  ...mapping('labels', rule.labels), ...mapping('annotations', rule.annotations), ...mapping('metadata', rule.metadata), '',
].join('\n')
