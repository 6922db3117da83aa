/** A metric as the search API returns it. */
export interface Found { name: string, type?: string, help?: string }

/** A matcher that keeps a query out of the metric usage, so that looking at a metric here does not make it look used. */
export const ignoreUsage = '__ignore_usage__=""'

const isCounter = ({ name, type }: Found): boolean => type === 'counter' || type === 'histogram' || /_(total|sum|count|bucket)$/.test(name)

function selectorOf(name: string, matcher = ''): string {
  if (/^[a-zA-Z_:][\w:]*$/.test(name)) return matcher === '' ? name : `${name}{${matcher}}`
  return `{${JSON.stringify(name)}${matcher && `, ${matcher}`}}`
}

/** Returns a query that summarizes a metric in one line, or in one line per value of a label. */
export function glance(metric: Found, label?: string, matcher = ''): string {
  const { name, type } = metric
  const by = label === undefined ? [] : [/^[a-zA-Z_]\w*$/.test(label) ? label : JSON.stringify(label)]
  if (type === 'histogram' && !/_(sum|count)$/.test(name) && label !== 'le') {
    return `histogram_quantile(0.99, sum by (${[...by, 'le'].join(', ')}) (rate(${selectorOf(name.replace(/(_bucket)?$/, '_bucket'), matcher)}[5m])))`
  }
  const grouping = by.map(l => ` by (${l}) `).join('')
  return isCounter(metric) ? `sum${grouping}(rate(${selectorOf(name, matcher)}[5m]))` : `avg${grouping}(${selectorOf(name, matcher)})`
}

/** Returns a query for each series of a metric that a matcher selects: the rate of a counter, or else the value. */
export const eachSeries = (metric: Found, matcher?: string): string => isCounter(metric) ? `rate(${selectorOf(metric.name, matcher)}[5m])` : selectorOf(metric.name, matcher)
