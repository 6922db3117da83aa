import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import { useAddress } from '../address'
import { exactProps } from '../copy'
import { restoreFocus } from '../focus'
import { short, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { InRuleView } from '../ruleview'
import { useSession } from '../session'
import type { Span } from '../span'
import { readDraft } from '../unsaved'
import { HistoryActions, type Backfills } from './backfill'
import { timeLeftText, type History } from './budget'
import { isComplete } from './coveragetext'
import { OwnerBadge } from './owner'
import { LabelList } from './pairs'
import { QueryGraph } from './querygraph'
import { BurnRate, eventCoverage, initialRangeOf, mayChange, RemainingBudget, seriesOf, ShortHistory, SLOProblems, SLOState, successRate, targetOf, viewOfSLO, windowOf, type Objective } from './slo'
import { originOf, sloDraftKey } from './slodraft'
import { SLOEditor } from './sloform'
import { Incidents } from './sloincidents'
import type { Show, View } from './state'

interface Props {
  of: Objective
  history: History
  view: View
  show: Show
  backfills: Backfills
  refresh: (backfillError?: string) => void
}

const graphedWindows = ['1h', '6h']

/** Shows the error budget of one SLO over time, its burn rates and its incidents. */
export function SLOPage({ of, history, view, show, backfills, refresh }: Props): JSX.Element {
  const session = useSession()
  const [editing, edit] = useState(() => of.stored !== undefined && readDraft(sloDraftKey(session, originOf(of))) !== null)
  useEffect(() => {
    document.title = `${of.name} – Strandline`
    return () => { document.title = 'SLOs – Strandline' }
  }, [of.name])
  const { searchParams } = useAddress()
  const hasRange = searchParams.has('range') || searchParams.has('from')
  useLayoutEffect(() => {
    if (!hasRange) show({ range: initialRangeOf(of) }, 'replace')
  }, [hasRange])
  const target = targetOf(of)
  const backfill = backfills.latest(target)
  // Graphs do not follow changes to old samples, so they are loaded again when a backfill has written some.
  const revision = backfill && backfill.state !== 'running' && backfill.samplesWritten > 0 ? backfill.id : ''
  const go = (span: Span): void => show({ from: undefined, ...span })
  const closeEditor = (backfillError?: string, previewed = false): void => {
    restoreFocus(previewed ? '.recompute' : '.detail-head button')
    edit(false)
    refresh(backfillError)
  }
  const pageRate = of.alerts.find(a => a.severity === 'page')?.conditions[0]?.factor ?? null
  return <article class="detail-page slo-page">
    <div class="detail-head">
      <h1>{of.name}</h1>
      <SLOState of={of} />
      <span>Target: {of.target}&nbsp;% over {of.window}</span>
      {of.stored && <OwnerBadge of={of.stored} />}
      <LabelList of={of.labels} />
      {of.stored && mayChange(session, of) && <button class={editing ? '' : 'primary'} aria-expanded={editing} onClick={() => edit(!editing)}>Edit SLO</button>}
    </div>
    {editing && <SLOEditor of={originOf(of)} done={closeEditor} />}
    <dl class="slo-figures">
      <div><dt>Error budget remaining</dt><dd><RemainingBudget of={of} /></dd></div>
      <div><dt>Success rate</dt><dd {...exactProps(of.ratio)}>{successRate(of)}</dd></div>
      <div><dt>Burn rate (1h)</dt><dd><BurnRate of={of} window="1h" /></dd></div>
      <div><dt>Budget runs out (estimate)</dt><dd class="forecast"><Forecast of={of} /></dd></div>
    </dl>
    <div class="slo-problems">
      <ShortHistory of={of} />
      <SLOProblems of={of} />
      <OutdatedTarget key={`${revision} ${of.target}`} of={of} />
    </div>
    <InRuleView value={viewOfSLO(session, of)}><div class="slo-graphs">
      <section>
        <h2>Error budget remaining</h2>
        <QueryGraph key={revision} queries={[history('slo:error_budget_left:ratio')]} names={[`Over the preceding ${of.window}`]} limits={[0]} limitsLabel="Exhausted" span={view} go={go} />
      </section>
      <section>
        <h2>Burn rate</h2>
        <QueryGraph key={revision} queries={graphedWindows.map(w => history(`slo:burn_rate:ratio_rate${w}`))} names={graphedWindows.map(w => `Over ${w}`)}
          limits={[pageRate]} limitsLabel="Fast burn over 1h" span={view} go={go} />
      </section>
    </div></InRuleView>
    <div class="detail-columns">
      <InRuleView value={viewOfSLO(session, of)}><Incidents key={revision} of={of} history={history} go={go} /></InRuleView>
      <Conditions of={of} />
      {mayChange(session, of) && <section>
        <h2>Recorded history of the last {of.window}</h2>
        <HistoryActions target={target} range={windowOf(of)} backfills={backfills} />
      </section>}
    </div>
  </article>
}

const withoutSeconds = (text: string): string => text.replace(/(\d:\d\d):\d\d/, '$1')

/** Shows when the budget is exhausted at the rate of the last hour. */
function Forecast({ of }: { of: Objective }): JSX.Element {
  const estimate = of.exhaustion_estimate
  switch (estimate.state) {
    case 'running_out':
      return <>{timeLeftText(estimate.seconds)}<small>Around {withoutSeconds(time(Date.parse(estimate.time) / 1000))}, at the rate of the last hour</small></>
    case 'not_running_out':
      return <>not at this rate<small>If the rate of the last hour continues</small></>
    case 'exhausted':
      return <>{isComplete(eventCoverage(of)) ? 'already exhausted' : 'over budget so far'}</>
    case 'insufficient_data':
      return <>unknown<small>No estimate, because {estimate.reason}</small></>
  }
}

/** Warns if the graphs include results that were recorded for another target. */
function OutdatedTarget({ of }: { of: Objective }): JSX.Element {
  const session = useSession()
  const budgets = `${seriesOf('slo:error_budget:ratio', of)}[${of.window}]`
  const query = `max_over_time(${budgets}) > ${of.error_budget.total} or min_over_time(${budgets}) < ${of.error_budget.total}`
  const polled = usePolled<{ result: unknown[] }>('query', { query }, 60_000)
  return <>
    <PollStatus on={polled} />
    {polled.data && polled.data.result.length > 0 && <p class="warning outdated">
      The graphs include results that were recorded for another target. Recomputing the history applies {of.target}&nbsp;% to them.{' '}
      {mayChange(session, of) && <button onClick={() => document.querySelector<HTMLElement>('.recompute')?.focus()}>Go to history</button>}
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
