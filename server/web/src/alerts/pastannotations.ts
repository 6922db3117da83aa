import { alertSeries } from '../picked'
import type { Labels } from '../result'
import { useCurrent } from './current'
import { seriesLabels, type Rule } from './rules'

interface Sample { metric: Labels, value?: [number, string] }

/** Returns a query whose only result is a sample. */
const literalOf = ({ metric, value }: Sample): string => Object.entries(metric).reduce(
  (query, [name, text]) => `label_replace(${query}, ${JSON.stringify(name)}, ${JSON.stringify(text.replaceAll('$', '$$$$'))}, "", "")`, `vector(${value?.[1] ?? 'NaN'})`)

/**
 * Returns the annotations of an alert that is no longer active. They are not stored, so the server expands the rule's templates
 * for the alert's series at a time when it fired. If that fails, or the time is null, only annotations without templates remain.
 */
export function usePastAnnotations(labels: Labels, rule: Rule | undefined, ruleView: string, firedAt: number | null): Labels {
  const all = rule?.annotations ?? {}
  const plain = Object.entries(all).filter(([, text]) => !text.includes('{{'))
  const isRequired = firedAt !== null && plain.length < Object.keys(all).length
  const time = String(firedAt)
  const results = useCurrent<{ result: Sample[] }>(isRequired ? 'query' : '', { query: rule?.query ?? '', time, limit: '1000', rule_view: ruleView })
  const isOwn = alertSeries(JSON.stringify(rule ? seriesLabels(labels, rule) : labels))
  const sample = results.data?.result.find(r => isOwn(r.metric))
  const templates = JSON.stringify({ alert: rule?.name, annotations: all })
  const { data } = useCurrent<{ annotations: Labels, error?: string }>(sample ? 'alert_preview' : '', { query: sample ? literalOf(sample) : '', templates, time, rule_view: ruleView })
  return data && !data.error ? data.annotations : Object.fromEntries(plain)
}
