import { matcher } from '../matchers'
import type { Server } from '../server'

/** A metric as the search API returns it. The type is that of its family, and is absent or "unknown" without metadata. */
export interface Found { name: string, type?: string, help?: string }

/** A matcher that keeps a query out of the metric usage, so that looking at a metric here does not make it look used. */
export const ignoreUsage = '__ignore_usage__=""'

/** Matches the suffixes of the series of a classic histogram or a summary. */
const componentSuffix = /_(bucket|g?sum|g?count)$/

const hasType = ({ type = 'unknown' }: Found): boolean => type !== 'unknown'
const isHistogram = ({ type }: Found): boolean => type === 'histogram' || type === 'gaugehistogram'
const isNative = (metric: Found): boolean => isHistogram(metric) && !componentSuffix.test(metric.name)
const isCumulative = ({ name, type }: Found): boolean => type === 'counter' || type === 'histogram' || type === 'summary' && componentSuffix.test(name)

function selectorOf(name: string, matcher = ''): string {
  if (/^[a-zA-Z_:][\w:]*$/.test(name)) return matcher === '' ? name : `${name}{${matcher}}`
  return `{${JSON.stringify(name)}${matcher && `, ${matcher}`}}`
}

/** Returns a metric with its type. Without metadata, the type is derived from the data in the hour before a time. */
export async function withType(server: Pick<Server, 'ask'>, metric: Found, time: number, signal: AbortSignal): Promise<Found> {
  const { name } = metric
  if (hasType(metric)) return metric
  if (name.endsWith('_total')) return { ...metric, type: 'counter' }

  // Gauges such as worker_thread_count have these suffixes too, but lack the other series of a family.
  if (/_(bucket|sum|count)$/.test(name)) {
    const sibling = name.replace(componentSuffix, name.endsWith('_count') ? '_sum' : '_count')
    const params = { 'match[]': `{${matcher('__name__', '=', sibling)},${ignoreUsage}}`, start: String(time - 3600), end: String(time) }
    const names = await server.ask('label/__name__/values', params, signal) as string[]
    const family = name.endsWith('_bucket') ? 'histogram' : 'summary'
    return { ...metric, type: names.length > 0 ? family : 'gauge' }
  }

  const query = `count(histogram_count(last_over_time(${selectorOf(name, ignoreUsage)}[1h])))`
  const { result } = await server.ask('query', { query, time: String(time) }, signal) as { result: unknown[] }
  return { ...metric, type: result.length > 0 ? 'histogram' : 'gauge' }
}

const valuesOf = (metric: Found, matcher?: string): string => isCumulative(metric) ? `rate(${selectorOf(metric.name, matcher)}[5m])` : selectorOf(metric.name, matcher)

/** Returns a query that summarizes a metric from withType in one line, or in one line per value of a label. */
export function glance(metric: Found, label?: string, matcher = ''): string {
  const by = label === undefined ? [] : [/^[a-zA-Z_]\w*$/.test(label) ? label : JSON.stringify(label)]
  const aggregate = (operator: string, labels: string[]): string => `${operator}${labels.length > 0 ? ` by (${labels.join(', ')}) ` : ''}(${valuesOf(metric, matcher)})`

  if (isNative(metric)) return `histogram_quantile(0.99, ${aggregate('sum', by)})`
  if (isHistogram(metric) && metric.name.endsWith('_bucket') && label !== 'le') return `histogram_quantile(0.99, ${aggregate('sum', [...by, 'le'])})`
  return aggregate(isCumulative(metric) ? 'sum' : 'avg', by)
}

/** Returns a query with a line for each series of a metric that a matcher selects. */
export const eachSeries = (metric: Found, matcher?: string): string =>
  isNative(metric) ? `histogram_quantile(0.99, ${valuesOf(metric, matcher)})` : valuesOf(metric, matcher)
