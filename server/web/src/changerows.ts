import { parseMatchers, type Matcher } from './alerts/silences'
import { gapsIn, plural, short } from './format'
import { matcher } from './matchers'
import type { Labels } from './result'
import { unitOfSeries } from './suggest'

const rampEnds = { limit: 'toward its limit', plateau: 'and then stopped', reversal: 'and then jumped back', absence: 'until the series ended' }

/** A row of /api/v1/changes. */
export interface Change {
  metric: Labels
  before: number
  during: number
  rate: boolean
  series: number
  measure: 'value' | 'rate' | 'average' | 'age' | 'series'
  values: (number | null)[]
  before_from_peers?: boolean // the series is new, and before is the average of its peers
  before_unknown?: boolean // the series is new, and before was not measured
  ramp_end?: keyof typeof rampEnds // before and during are the two ends of a steady rise or fall
  new_target_metrics?: number // the row represents the new targets of a job
}

/** The values of each row begin at start, and are step seconds apart. */
export interface Changes { changes: Change[], start: number, step: number, history_seconds?: number }

/** The series of SLOs repeat one change for each window, and ALERTS_FOR_STATE repeats ALERTS. */
const measured = ['__name__!=""', '__name__!~"slo:.*|ALERTS_FOR_STATE"']

export const selectorOf = (matchers: string[]): string => `{${[...measured, ...matchers].join(',')}}`

export const operatorOf = ({ isRegex, isEqual = true }: Matcher): string => isRegex ? (isEqual ? '=~' : '!~') : (isEqual ? '=' : '!=')

const selector = (labels: Labels): string => `{${Object.entries(labels).map(([name, value]) => matcher(name, '=', value)).join(',')}}`

/** Returns a query that graphs the series of a row. */
export function queryOf({ metric, rate, measure }: Change): string {
  const rateOf = (labels: Labels): string => `rate(${selector(labels)}[5m])`
  if (measure !== 'average') return rate ? rateOf(metric) : selector(metric)
  const name = metric.__name__ ?? ''
  if (!name.endsWith('_sum')) return `histogram_avg(${rateOf(metric)})`
  return `${rateOf(metric)} / ${rateOf({ ...metric, __name__: name.replace(/_sum$/, '_count') })}`
}

/** Formats the value before or during the change, with its unit. */
export function formatValue(c: Change, value: number): string {
  if (c.measure === 'series') return plural(value, 'series', 'series')
  const gap = gapsIn([c.before, c.during])(value)
  if (c.measure === 'age') return `${short(value, 'seconds', undefined, gap)} ago`
  const unit = unitOfSeries(c.metric, '')
  if (!c.rate) return short(value, unit, undefined, gap) + (c.measure === 'average' ? ' avg' : '')
  return unit === 'bytes' ? short(value, 'bytes/s', undefined, gap) : `${short(value, '', undefined, gap)}/s`
}

/** Formats the value before the change. A new series has none of its own. */
export function formatBefore(c: Change): string {
  if (c.before_unknown === true) return 'new'
  return c.before_from_peers === true ? `new (peers: ${formatValue(c, c.before)})` : formatValue(c, c.before)
}

/** Explains a row whose numbers are not the averages of one series, or returns ''. */
export function remarkOf(c: Change): string {
  if (c.new_target_metrics !== undefined) return `Newly scraped in this job, with ${plural(c.new_target_metrics, 'metric')}`
  if (c.ramp_end === undefined) return ''
  return `${c.during > c.before ? 'Rose' : 'Fell'} steadily ${rampEnds[c.ramp_end]}`
}

/** Narrows a filter to the metric family of a row. The server then lists each of its changed series. */
export function familyFilter({ metric }: Change, filter: string): string {
  const name = metric.__name__ ?? ''
  const family = name.replace(/_(count|sum)$/, '')
  const pattern = ['', '_count', '_sum'].map(suffix => family.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&') + suffix).join('|')
  const isSingle = family === name && !('quantile' in metric)
  const others = (parseMatchers(filter) ?? []).filter(m => m.name !== '__name__')
  const all = [...others, { name: '__name__', value: isSingle ? name : pattern, isRegex: !isSingle, isEqual: true }]
  return all.map(m => m.name + operatorOf(m) + JSON.stringify(m.value)).join(' ')
}

/** Returns the labels that all rows have in common. A single row has none. */
export function commonLabels(rows: Change[]): Labels {
  const first = rows.length > 1 ? rows[0]?.metric : undefined
  return Object.fromEntries(Object.entries(first ?? {}).filter(([name, value]) => rows.every(r => r.metric[name] === value)))
}

const lead = 300 // seconds; a condition often uses a rate over 5 minutes, so its cause can be that much earlier
const followUp = 300

/** Returns the range in which to look for the cause of an alert whose condition has held since began. */
export function onsetSpan(began: number, now: number): { range: number, end: number } {
  const start = Math.floor(began) - lead
  const end = Math.max(Math.ceil(began), Math.floor(Math.min(began + followUp, now)))
  return { range: end - start, end }
}
