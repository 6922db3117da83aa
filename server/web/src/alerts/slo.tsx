import type { JSX } from 'preact'
import { base } from '../address'
import { exactProps } from '../copy'
import { seconds, short } from '../format'
import { manualLink } from '../manual'
import { matcher } from '../matchers'
import { QueryAnnotations, State } from '../parts'
import type { Labels } from '../result'
import { viewOfRule } from '../ruleview'
import type { Session } from '../session'
import { targetOwner, type BackfillTarget } from './backfill'
import { percentText, type Exhaustion, type History } from './budget'
import { amountText, isComplete, type Coverage } from './coveragetext'
import './style.css'
import './slo.css'

/** The status of an SLO in /api/v1/slo. Unknown numbers are null. */
export interface Objective {
  name: string
  target: number // percent
  window: string
  labels: Labels
  state: keyof typeof stateNames
  error?: string
  warnings?: string[]
  infos?: string[]
  unmatched_selectors?: string[]
  missing_selectors?: string[]
  stored?: { kind: string, team: string, tenant?: string, id: string }
  events_query?: string // the rate of all events over $window
  ratio: number | null
  error_budget: { total: number, left: number | null }
  exhaustion_estimate: Exhaustion
  burn_rates: Record<string, number | null>
  alerts: { severity: string, conditions: { long_window: string, short_window: string, factor: number, holds: boolean }[] }[]
  history_seconds?: number // the part of the window that has events
  coverage?: Coverage // only in a preview
}

export const windowOf = (o: Objective): number => seconds(o.window) ?? 0

/** Returns the seconds of history that the numbers are based on, or the window if that is unknown. */
export const historyOf = (o: Objective): number => Math.max(1, o.history_seconds ?? windowOf(o))

/** Returns the time range that the page of an SLO shows first. A short history would be invisible in a graph of the whole window. */
export const initialRangeOf = (o: Objective): number => Math.min(windowOf(o), [3600, 6 * 3600, 86400, 7 * 86400].find(r => r >= historyOf(o)) ?? Infinity)

/** Returns the history of an SLO's events in the form that describes all previews. */
export const eventCoverage = (o: Objective): Coverage => ({ window_seconds: windowOf(o), history_seconds: historyOf(o), selectors: [] })

/** Selects a recorded series as the rules of the SLO do. SLOs with different teams or labels can have the same name. */
export const seriesOf = (metric: string, o: Objective): string =>
  `${metric}{${Object.entries({ slo: o.name, slo_team: '', ...o.labels }).map(([name, value]) => matcher(name, '=', value)).join(',')}}`

/** Returns the view in which the rules of an SLO are evaluated. Members of other teams read only its results, and use their own view. */
export const viewOfSLO = (session: Session, { stored, name, events_query: expr = '' }: Objective): string =>
  session.scoped && stored?.team !== session.team ? '' : viewOfRule({ ...stored && { stored }, file: 'slo', name: `slo: ${name}` }, expr)

/**
 * Returns the history of an SLO, which continues in the series from before its labels were changed. It keeps the labels
 * that distinguish it from other SLOs with its name.
 */
export function seriesHistory(o: Objective, all: Objective[]): History {
  const namesakes = all.filter(other => other !== o && other.name === o.name && other.labels.slo_team === o.labels.slo_team)
  const names = [o, ...namesakes].flatMap(x => Object.keys(x.labels))
  const identifying = names.filter(name => /^(slo|strandline)_team$/.test(name) || namesakes.some(other => other.labels[name] !== o.labels[name]))
  const earlier = { ...o, labels: Object.fromEntries(identifying.map(name => [name, o.labels[name] ?? ''])) }
  return (metric, read = selector => selector) => [o, earlier].map(x => `max(${read(seriesOf(metric, x))})`).join(' or ')
}

export const targetOf = (o: Objective): BackfillTarget => ({ slo: o.name, ...targetOwner(o.stored), labels: o.labels })

/** Reports whether the user can backfill an SLO, and edit it if it is stored. */
export const mayChange = (session: Session, { stored }: Objective): boolean =>
  session.mayStore && (stored?.team === session.team || !session.scoped && (!stored || session.may('admin')))

const stateNames = { ok: 'ok', exhausted: 'exhausted', ticket: 'slow burn', page: 'fast burn', no_data: 'no data', error: 'error' }

export function SLOState({ of }: { of: Objective }): JSX.Element {
  if (of.state === 'no_data' && of.missing_selectors) return <State is="ticket" word="input missing" />
  if (of.state === 'no_data' && of.unmatched_selectors) return <State is="ticket" word="no match" />
  return <State is={of.state === 'exhausted' ? 'failing' : of.state} word={stateNames[of.state]} />
}

export const successRate = ({ ratio }: Objective): string => ratio === null ? '–' : percentText(ratio)

/** Warns if the numbers of an SLO are based on only a part of its window. */
export const ShortHistory = ({ of }: { of: Objective }): JSX.Element | null =>
  isComplete(eventCoverage(of)) ? null : <p class="warning">Based on only {amountText(historyOf(of))} of history in the {of.window} window.</p>

/** Shows the error, the missing and unmatched selectors and the annotations of an SLO. */
export const SLOProblems = ({ of }: { of: Objective }): JSX.Element => <>
  {of.error && <p class="error">{of.error}</p>}
  {of.missing_selectors?.map(s => <p key={s} class="note warning missing-input">
    <code>{s}</code> has no current samples, so the SLO cannot detect errors, and its figures cover only earlier events. Check that the service is scraped, and
    whether its metrics were renamed or have become native histograms. <a href={base + manualLink('slos', 'missing-input')}>Learn more</a>
  </p>)}
  {of.unmatched_selectors?.filter(s => !of.missing_selectors?.includes(s)).map(s => <p key={s} class="note warning">
    <code>{s}</code> has matched no series for 3 days{of.state === 'no_data' && ', so the SLO cannot page'}. Check the metric name and the label values. If they are right, there were no such events.
  </p>)}
  <QueryAnnotations of={of} />
</>

/** The remaining fraction of an error budget, which is negative if the SLO is violated. With partial history, it is a projection. */
export function RemainingBudget({ of, href }: { of: Objective, href?: string }): JSX.Element {
  const { left } = of.error_budget
  if (left === null) return <>–</>
  const figure = short(left, 'ratio')
  const remark = !isComplete(eventCoverage(of)) ? 'projected' : left < 0 ? 'exhausted' : ''
  return <span class={`remaining ${left < 0 ? 'failing' : left < 0.25 ? 'ticket' : ''}`}>
    <span>
      {href ? <a class="budget" href={href} {...exactProps(left)}>{figure}</a> : <span class="budget" {...exactProps(left)}>{figure}</span>}
      {remark !== '' && <> <small>{remark}</small></>}
    </span>
    <svg class="budget-bar" aria-hidden="true"><rect width={`${100 * Math.max(0, left)}%`} height="100%" /></svg>
  </span>
}

export function BurnRate({ of, window }: { of: Objective, window: string }): JSX.Element {
  const rate = of.burn_rates[window] ?? null
  return rate === null ? <>–</> : <span {...exactProps(rate)}>{short(rate)}</span>
}
