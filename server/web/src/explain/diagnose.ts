import { plural } from '../format'
import { compare, type Labels } from '../result'
import { denied, ServerError } from '../server'
import type { Matching, Part } from './tree'

/** A series of an instant query's result. */
export interface Sample { metric: Labels, value?: [number, string] }

/** Runs an instant query for at most limit series. All queries of one diagnosis must use the same time. */
export type Evaluate = (query: string, limit: number) => Promise<Sample[]>

/** The distinct values of a label on both sides of a join. The empty string stands for a series without the label. */
export interface Difference { label: string, left: string[], right: string[] }

/** The result of a subexpression. */
export interface Finding {
  part: Part
  operands: Finding[]
  failed: boolean // this part or one of its operands
  series?: number // absent for scalars and strings, and after a failure
  error?: string // only in the innermost part that fails
  reason?: string // why the part fails or loses series
  differences?: Difference[]
}

type Explanation = Pick<Finding, 'reason' | 'differences'>

const maxLabelSets = 1000 // that are compared per side of a join
const maxDuplicates = 20 // that are compared

const needsTwoSamples = ['rate', 'irate', 'increase', 'delta', 'idelta', 'deriv', 'predict_linear']
const matchingError = /duplicate series|multiple matches|many-to-/

/** Reports whether the server rejected a query. Other errors, such as an expired session, end the diagnosis. */
const isQueryError = (e: unknown): e is ServerError => e instanceof ServerError && e.kind !== '' && !denied(e)

/** Removes the modifiers of a range selector that only rate and similar functions accept. */
const plainRange = (query: string): string => query.replace(/\][^\]]*$/, modifiers => modifiers.replace(/\b(anchored|smoothed)\b/gi, ''))

async function count(evaluate: Evaluate, query: string, type: Part['type'] = 'vector'): Promise<number> {
  // Unlike count_over_time, last_over_time keeps the metric name, so series that differ only in it do not collide.
  const [sample] = await evaluate(type === 'range' ? `count(last_over_time(${plainRange(query)}))` : `count(${query})`, 1)
  return Number(sample?.value?.[1] ?? 0)
}

/** Returns the labels that prevent a match: those without a common value or, if there are none, those whose values differ. */
export function differencesOf(left: Labels[], right: Labels[]): Difference[] {
  const valuesOf = (side: Labels[], label: string): string[] => [...new Set(side.map(labels => labels[label] ?? ''))].sort()
  const names = [...new Set([...left, ...right].flatMap(labels => Object.keys(labels)))].sort()
  const all = names.map(label => ({ label, left: valuesOf(left, label), right: valuesOf(right, label) }))
  const disjoint = all.filter(d => !d.left.some(value => d.right.includes(value)))
  return disjoint.length > 0 ? disjoint : all.filter(d => JSON.stringify(d.left) !== JSON.stringify(d.right))
}

async function explainMismatch(evaluate: Evaluate, { grouping }: Matching, left: Part, right: Part): Promise<Explanation> {
  const labelSets = async (side: Part): Promise<Labels[]> => (await evaluate(`count ${grouping} (${side.query})`, maxLabelSets)).map(s => s.metric)
  const leftSets = await labelSets(left)
  const rightSets = await labelSets(right)
  const differences = differencesOf(leftSets, rightSets)
  const sentences = ['No series on the left has the same labels as one on the right.']
  if (differences.length === 0) sentences.push('Both sides have the same label values, but in different combinations.')
  sentences.push('Choose the labels to match with on (…) or ignoring (…).')
  if (Math.max(leftSets.length, rightSets.length) >= maxLabelSets) sentences.push(`Only the first ${plural(maxLabelSets, 'label set')} of each side were compared.`)
  return { reason: sentences.join(' '), differences }
}

/** Explains why a join of two vectors that have series returns none, or omits some. */
async function explainJoin(evaluate: Evaluate, { part, operands, series }: Finding, matching: Matching): Promise<Explanation> {
  const [left, right] = operands as [Finding, Finding]
  if (part.operation === 'or') return {}
  if (part.operation === 'unless') return series === 0 ? { reason: 'Every series on the left has a match on the right.' } : {}
  const side = matching.many ?? 'left' // which determines the number of results
  const [kept, other] = side === 'left' ? [left, right] : [right, left]
  const total = kept.series ?? 0
  if (series === total) return {}
  const matched = await count(evaluate, `(${kept.part.query}) and ${matching.clause} (${other.part.query})`)
  if (matched === 0) return explainMismatch(evaluate, matching, left.part, right.part)
  if (series === 0 && part.operation === 'comparison') return { reason: `The comparison is false for all matching series (${matched.toLocaleString('en')}).` }
  return matched < total ? { reason: `No match for ${(total - matched).toLocaleString('en')} of the ${plural(total, 'series', 'series')} on the ${side}.` } : {}
}

/** Finds a side of a failed join that must be unique but is not, and the labels that distinguish its duplicates. */
async function explainDuplicates(evaluate: Evaluate, part: Part, { clause, grouping, many }: Matching): Promise<Explanation> {
  const [left, right] = part.operands as [Part, Part]
  for (const [side, { query }] of [['right', right], ['left', left]] as const) {
    if (side === many) continue
    const duplicates = await evaluate(`(${query}) and ${clause} topk(1, count ${grouping} (${query}) > 1)`, maxDuplicates)
    if (duplicates.length < 2) continue
    const { differ } = compare(duplicates.map(s => s.metric))
    const advice = many === null ? `Aggregate that side, match on more labels, or add group_${side}.` : 'Aggregate that side, or match on more labels.'
    return { reason: `Several series on the ${side} have the same matching labels. They differ in: ${differ.join(', ')}. ${advice}` }
  }
  return {}
}

/** Finds the label matcher that excludes all series of a metric. */
async function explainSelector(evaluate: Evaluate, { selector, type }: Part): Promise<Explanation> {
  if (!selector) return { reason: 'No series match this selector at this time.' }
  const { name, matchers, suffix } = selector
  const total = matchers.length === 0 ? 0 : await count(evaluate, name + suffix, type)
  if (total === 0) return { reason: `${name} has no series at this time.` }
  const exists = `${name} has ${plural(total, 'series', 'series')}, but none with`
  for (const matcher of matchers) {
    if (await count(evaluate, `${name}{${matcher}}${suffix}`, type) === 0) return { reason: `${exists} ${matcher}.` }
  }
  return { reason: `${exists} this combination of labels.` }
}

async function explain(evaluate: Evaluate, finding: Finding): Promise<Explanation> {
  const { part, operands, series, error } = finding
  if (error !== undefined) return part.matching && matchingError.test(error) ? explainDuplicates(evaluate, part, part.matching) : {}
  if (operands.some(o => o.series === 0)) return {} // the operand has the explanation
  if (part.matching) return explainJoin(evaluate, finding, part.matching)
  if (series !== 0) return {}
  if (part.operation === 'selector') return explainSelector(evaluate, part)
  if (part.operation === 'comparison') return { reason: 'The comparison is false for every series.' }
  if (needsTwoSamples.includes(part.operation)) return { reason: `${part.operation} requires at least two samples in the range. Use a longer range.` }
  if (part.operation === 'histogram_quantile') return { reason: 'histogram_quantile requires native histograms, or buckets with an le label.' }
  return {}
}

/** Evaluates each subexpression, from the selectors to the root. It sends one query at a time, to limit the load on the server. */
export async function diagnose(evaluate: Evaluate, part: Part): Promise<Finding> {
  const operands: Finding[] = []
  for (const operand of part.operands) operands.push(await diagnose(evaluate, operand))
  const finding: Finding = { part, operands, failed: operands.some(o => o.failed) }
  if (finding.failed || part.type === 'scalar' || part.type === 'string') return finding
  try {
    finding.series = await count(evaluate, part.query, part.type)
  } catch (e) {
    if (!isQueryError(e)) throw e
    finding.failed = true
    finding.error = e.message.replace(/^.*?\d+:\d+: (?=parse error)/, '') // the position refers to the count query
  }
  try {
    return { ...finding, ...await explain(evaluate, finding) }
  } catch (e) {
    if (!isQueryError(e)) throw e
    return { ...finding, reason: `Failed to analyze this part: ${e.message}` }
  }
}
