import { seriesLabels, type Alert, type Placed } from '../alerts/rules'
import { withFilters } from '../dashboards/selectors'
import { conditions, type Condition } from '../incident'
import type { Labels } from '../result'
import { costOf, type Client, type Period } from './cost'

/** The firing alerts of one rule. */
export interface Incident {
  from: Placed
  lead: Alert // the most urgent one, which is graphed
  others: Alert[]
  silenced: boolean // all of them are
}

const severityRanks = new Map([['critical', 0], ['page', 0], ['error', 1], ['info', 3], ['none', 4]])
const defaultRank = 2 // of warning, ticket and unknown severities

const rankOf = ({ labels }: Alert): number => severityRanks.get(labels.severity ?? '') ?? defaultRank

/** Groups the firing alerts by rule. Silenced alerts come last, and the others are sorted by severity, the newest first. */
export function incidentsOf(alerts: Alert[], isSilenced: (labels: Labels) => boolean): Incident[] {
  const firing = alerts.filter(a => a.state === 'firing').map(alert => ({ alert, silenced: isSilenced(alert.labels) }))
  firing.sort((a, b) =>
    Number(a.silenced) - Number(b.silenced) || rankOf(a.alert) - rankOf(b.alert) || (b.alert.began ?? 0) - (a.alert.began ?? 0) || (a.alert.id < b.alert.id ? -1 : 1))

  const byRule = new Map<Placed['rule'], Incident>()
  for (const { alert, silenced } of firing) {
    const { from } = alert
    if (!from) continue

    const incident = byRule.get(from.rule)
    if (incident) incident.others.push(alert)
    else byRule.set(from.rule, { from, lead: alert, others: [], silenced })
  }
  return [...byRule.values()]
}

/** Matches the operations with which a result can depend on series that have other values for its labels. */
const mixesSeries = /\b(on|ignoring|or|unless|topk|bottomk|limitk|limit_ratio|scalar|label_replace|label_join|count_values|absent|absent_over_time|info|histogram_quantiles)\b/i

/** Returns the conditions of a rule for only the series of one alert, or null if that could change their values. */
export function narrowed(query: string, series: Labels): Condition[] | null {
  const withoutStrings = query.replace(/"(\\.|[^"\\])*"/g, '""')
  if (mixesSeries.test(withoutStrings)) return null

  // The server adds the labels of a team to its alerts, so the series may not have them.
  const filters = Object.entries(series).filter(([name]) => !name.startsWith('strandline_')).map(([name, value]) => `${name}|=|${value}`)
  return filters.length === 0 ? null : conditions(query).map(c => ({ ...c, expr: withFilters(c.expr, filters) }))
}

/** Returns the conditions to graph for an alert, or an empty list if that would be expensive. */
export async function affordableGraph(server: Client, { from, lead }: Incident, period: Period, signal: AbortSignal): Promise<Condition[]> {
  const { query } = from.rule
  const cost = (graphed: Condition[]) => costOf(server, graphed.map(c => c.expr), period, signal)

  const narrow = narrowed(query, seriesLabels(lead.labels, from.rule))
  if (narrow && await cost(narrow) === 'cheap') return narrow

  const whole = conditions(query)
  return await cost(whole) === 'expensive' ? [] : whole
}
