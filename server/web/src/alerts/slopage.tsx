import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { serverNow } from '../clock'
import { exact, short, time } from '../format'
import { Marks } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { useSession } from '../session'
import type { Span } from '../span'
import { BackfillStatus, HistoryActions, type Backfills } from './backfill'
import { timeToExhaustion } from './budget'
import { amountText } from './coveragetext'
import { OwnerBadge } from './owner'
import { QueryGraph } from './querygraph'
import { historyOf, mayChange, RemainingBudget, seriesOf, ShortHistory, SLOProblems, SLOState, successRate, targetOf, windowOf, type Objective } from './slo'
import { SLOEditor } from './sloform'
import { Incidents } from './sloincidents'
import type { Show, View } from './state'

interface Props {
  of: Objective
  view: View
  show: Show
  backfills: Backfills
  refresh: (backfillError?: string) => void
}

/** Shows the error budget of one SLO over time, its burn rates and its incidents. */
export function SLOPage({ of, view, show, backfills, refresh }: Props): JSX.Element {
  const session = useSession()
  const [editing, edit] = useState(false)
  const editButton = useRef<HTMLButtonElement>(null)
  useEffect(() => {
    document.title = `${of.name} – Strandline`
    return () => { document.title = 'SLOs – Strandline' }
  }, [of.name])
  const target = targetOf(of)
  const backfill = backfills.latest(target)
  // Graphs do not follow changes to old samples, so they are loaded again when a backfill has written some.
  const revision = backfill && backfill.state !== 'running' && backfill.samplesWritten > 0 ? backfill.id : ''
  const go = (span: Span): void => show({ from: undefined, ...span })
  const closeEditor = (backfillError?: string): void => {
    edit(false)
    refresh(backfillError)
    editButton.current?.focus()
  }
  const pageRate = of.alerts.find(a => a.severity === 'page')?.conditions[0]?.factor ?? null
  return <article class="detail-page slo-page">
    <div class="detail-head">
      <h1>{of.name}</h1>
      <SLOState of={of} />
      <span>Target: {of.target}&nbsp;% over {of.window}</span>
      <span>{of.stored && <OwnerBadge of={of.stored} />}<Marks labels={of.labels} names={Object.keys(of.labels)} /></span>
      {of.stored && mayChange(session, of) && <button ref={editButton} class={editing ? '' : 'primary'} aria-expanded={editing} onClick={() => edit(!editing)}>Edit SLO</button>}
    </div>
    <dl class="slo-figures">
      <div><dt>Error budget remaining</dt><dd title={exact(of.error_budget.left)}><RemainingBudget of={of.error_budget.left} /></dd></div>
      <div><dt>Success rate</dt><dd title={exact(of.ratio)}>{successRate(of)}</dd></div>
      <div><dt>Burn rate (1h)</dt><dd><BurnRate of={of} window="1h" /></dd></div>
      <div><dt>At this rate, exhausted</dt><dd><Forecast of={of} /></dd></div>
    </dl>
    <div><ShortHistory of={of} /><SLOProblems of={of} /><OutdatedTarget key={`${revision} ${of.target}`} of={of} /></div>
    {editing && <SLOEditor of={of} done={closeEditor} />}
    <section>
      <h2>Error budget remaining</h2>
      <QueryGraph key={revision} queries={[seriesOf('slo:error_budget_left:ratio', of)]} limits={[0]} span={view} go={go} />
    </section>
    {mayChange(session, of) && <section>
      <h2>Recorded history of the last {of.window}</h2>
      <HistoryActions target={target} range={windowOf(of)} backfills={backfills} />
      <BackfillStatus target={target} backfills={backfills} />
    </section>}
    <section>
      <h2>Burn rate</h2>
      <QueryGraph key={revision} queries={['1h', '6h'].map(w => seriesOf(`slo:burn_rate:ratio_rate${w}`, of))} limits={[1, pageRate]} span={view} go={go} />
    </section>
    <div class="detail-columns">
      <Incidents key={revision} of={of} go={go} />
      <Conditions of={of} />
    </div>
  </article>
}

function BurnRate({ of, window }: { of: Objective, window: string }): JSX.Element {
  const rate = of.burn_rates[window] ?? null
  return rate === null ? <>–</> : <span title={exact(rate)}>{short(rate)}</span>
}

/** Shows when the budget is exhausted at the burn rate of the last hour. */
function Forecast({ of }: { of: Objective }): JSX.Element {
  const left = of.error_budget.left
  const rate = of.burn_rates['1h'] ?? null
  if (left !== null && left <= 0) return <>already</>
  if (left === null || rate === null) return <>unknown</>
  const seconds = timeToExhaustion(left, rate, windowOf(of), historyOf(of))
  if (seconds === null) return <>not within {of.window}</>
  return <span title={`${time(serverNow() + seconds)}, or later if earlier errors leave the window`}>in {amountText(seconds)}</span>
}

/** Warns if the graphs include results that were recorded for another target. */
function OutdatedTarget({ of }: { of: Objective }): JSX.Element {
  const budgets = `${seriesOf('slo:error_budget:ratio', of)}[${of.window}]`
  const query = `max_over_time(${budgets}) > ${of.error_budget.total} or min_over_time(${budgets}) < ${of.error_budget.total}`
  const polled = usePolled<{ result: unknown[] }>('query', { query }, 60_000)
  return <>
    <PollStatus on={polled} />
    {polled.data && polled.data.result.length > 0 && <p class="warning outdated">
      The graphs include results that were recorded for another target. Recompute the history to apply {of.target}&nbsp;% to them.
    </p>}
  </>
}

/** Compares the burn rates with the thresholds of the alerts. */
function Conditions({ of }: { of: Objective }): JSX.Element {
  return <section>
    <h2>Alert conditions</h2>
    <table>
      <thead><tr><th scope="col">Severity</th><th scope="col" class="number">Long window</th><th scope="col" class="number">Short window</th><th scope="col" class="number">Threshold</th></tr></thead>
      <tbody>{of.alerts.toReversed().flatMap(a => a.conditions.map(c => <tr key={c.long_window}>
        <th scope="row">{a.severity} {c.holds && <span class="error">met</span>}</th>
        {[c.long_window, c.short_window].map(w => <td key={w}><i>{w}:</i> <BurnRate of={of} window={w} /></td>)}
        <td>{short(c.factor)}</td>
      </tr>))}</tbody>
    </table>
    <p class="note">An alert fires while the burn rates over both windows exceed the threshold.</p>
  </section>
}
