import type { Alert, Rule } from '../alerts/rules'
import type { Objective } from '../alerts/slo'
import { plural } from '../format'

/** The state of one area in a few words. */
export interface Summary {
  state: 'ok' | 'ticket' | 'failing' | 'unknown' // see State
  headline: string
  detail: string
}

const count = (n: number): string => n.toLocaleString('en')

/** Summarizes the alerts. A rule that fails or has not been evaluated cannot fire, so it prevents the state ok. */
export function alertSummary(alerts: Pick<Alert, 'state'>[], rules: Pick<Rule, 'health'>[]): Summary {
  if (rules.length === 0) return { state: 'unknown', headline: 'No alerting rules', detail: 'Create an alert from any query' }

  const firing = alerts.filter(a => a.state === 'firing').length
  const pending = alerts.length - firing
  const failing = rules.filter(r => r.health === 'err').length
  const unevaluated = rules.filter(r => r.health === 'unknown').length
  const detail = [
    plural(rules.length, 'rule'),
    pending > 0 && `${plural(pending, 'alert')} pending`,
    failing > 0 && `${plural(failing, 'rule')} failing`,
    unevaluated > 0 && `${count(unevaluated)} not evaluated yet`,
  ].filter(Boolean).join(', ')

  if (firing > 0) return { state: 'failing', headline: `${count(firing)} firing`, detail }
  if (pending + failing > 0) return { state: 'ticket', headline: 'None firing', detail }
  return { state: unevaluated > 0 ? 'unknown' : 'ok', headline: 'None firing', detail }
}

const lowBudget = 0.25 // below which the list of SLOs also warns

const riskOrder: Objective['state'][] = ['page', 'exhausted', 'ticket', 'error', 'no_data', 'ok']

type Risk = Pick<Objective, 'state' | 'error_budget' | 'unmatched_selectors' | 'missing_selectors' | 'exhaustion_estimate'>

/** Returns the SLOs that burn their budget too fast, have little left, will run out of it or cannot alert, the most urgent first. */
export function atRisk<T extends Risk>(objectives: T[]): T[] {
  const left = (o: T): number => o.error_budget.left ?? 1
  const isAtRisk = (o: T): boolean => {
    if (o.state === 'no_data') return o.unmatched_selectors !== undefined || o.missing_selectors !== undefined
    return o.state !== 'ok' || left(o) < lowBudget || o.exhaustion_estimate.state === 'running_out'
  }
  return objectives.filter(isAtRisk).sort((a, b) => riskOrder.indexOf(a.state) - riskOrder.indexOf(b.state) || left(a) - left(b))
}

export function sloSummary(objectives: Risk[]): Summary {
  if (objectives.length === 0) return { state: 'unknown', headline: 'No SLOs', detail: 'Track an error budget' }

  const risky = atRisk(objectives)
  const withoutData = objectives.filter(o => o.state === 'no_data').length
  const detail = plural(objectives.length, 'SLO') + (withoutData > 0 ? `, ${count(withoutData)} without data` : '')
  if (risky.length === 0) return { state: withoutData > 0 ? 'unknown' : 'ok', headline: 'None at risk', detail }

  const isUrgent = risky.some(o => o.state === 'page' || o.state === 'exhausted')
  return { state: isUrgent ? 'failing' : 'ticket', headline: `${count(risky.length)} at risk`, detail }
}

/**
 * Summarizes the targets. total includes a silent target until its last sample is too old. Targets also go silent when their pod
 * is replaced, so only a silent sender is a failure.
 */
export function targetSummary(down: number, total: number, silent: { targets: number, senders: unknown[] }): Summary {
  if (total + silent.targets === 0) return { state: 'unknown', headline: 'No targets', detail: 'No job reports the metric up' }

  const headline = [down > 0 && `${count(down)} down`, silent.targets > 0 && `${count(silent.targets)} silent`].filter(Boolean).join(', ')
  if (silent.senders.length > 0) return { state: 'failing', headline, detail: `${plural(silent.senders.length, 'sender')} stopped writing` }

  const detail = silent.targets > 0 ? 'Samples stopped without stale markers' : plural(total, 'target')
  if (down > 0) return { state: 'failing', headline, detail }
  return silent.targets > 0 ? { state: 'ticket', headline, detail } : { state: 'ok', headline: 'All up', detail }
}

const ownMetric = /^(strandline_|go_|process_|scrape_|promhttp_|prometheus_(sd|target|template)_|up$|ALERTS)/

/** Returns the metric names that do not come from the server itself or from a client library. */
export const userMetrics = (names: string[]): string[] => names.filter(name => !ownMetric.test(name))

/** Reports whether the metric names and jobs of a server show that it stores only its own metrics. */
export const hasOnlyOwnMetrics = (names: string[], jobs: string[]): boolean => userMetrics(names).length === 0 && jobs.every(job => job === 'strandline')
