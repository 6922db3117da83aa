import type { JSX } from 'preact'
import { exact, short } from '../format'
import { QueryAnnotations, State } from '../parts'
import type { Labels } from '../result'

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
  stored?: { team: string, tenant?: string }
  ratio: number | null
  error_budget: { total: number, left: number | null }
  burn_rates: Record<string, number | null>
}

const stateNames = { ok: 'ok', ticket: 'slow burn', page: 'fast burn', no_data: 'no data', error: 'error' }

export const SLOState = ({ of }: { of: Objective }): JSX.Element =>
  of.state === 'no_data' && of.unmatched_selectors ? <State is="ticket" word="no match" /> : <State is={of.state} word={stateNames[of.state]} />

export const successRate = ({ ratio }: Objective): string => ratio === null ? '–' : `${(Math.floor(ratio * 1e5) / 1e3).toLocaleString('en')} %`

/** Shows the error, the unmatched selectors and the annotations of an SLO. */
export const SLOProblems = ({ of }: { of: Objective }): JSX.Element => <>
  {of.error && <p class="error">{of.error}</p>}
  {of.unmatched_selectors?.map(s => <p key={s} class="note warning">
    <code>{s}</code> has matched no series for 3 days{of.state === 'no_data' && ', so the SLO cannot page'}. Check the metric name and the label values. If they are right, there were no such events.
  </p>)}
  <QueryAnnotations of={of} />
</>

/** The remaining fraction of an error budget. It is negative if the SLO is violated. */
export function RemainingBudget({ of, href }: { of: number | null, href?: string }): JSX.Element {
  if (of === null) return <>–</>
  return <><meter min={0} max={1} low={0.25} value={Math.max(0, of)} aria-hidden="true" /> {href ? <a class="budget" href={href} title={exact(of)}>{short(of, 'ratio')}</a> : short(of, 'ratio')}{of < 0 && <> <span class="error">exhausted</span></>}</>
}
