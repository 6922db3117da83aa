import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { base } from '../address'
import { exactProps } from '../copy'
import { restoreFocus } from '../focus'
import { short } from '../format'
import { manualLink } from '../manual'
import { PollStatus, usePolled } from '../polled'
import { graphOf, Marks } from '../parts'
import { useSession } from '../session'
import { BackfillStatus, useBackfills } from './backfill'
import { timeLeftText } from './budget'
import { DraftList } from './formdraft'
import { OwnerBadge } from './owner'
import { initialRangeOf, mayChange, RemainingBudget, seriesHistory, seriesOf, ShortHistory, SLOProblems, SLOState, successRate, targetOf, windowOf, type Objective } from './slo'
import { keyOfOrigin, originOf, sloDrafts, type Origin } from './slodraft'
import { SLOEditor } from './sloform'
import { SLOPage } from './slopage'
import { linkTo, sloKey, type Show, type View } from './state'

const windows = ['5m', '1h', '6h', '1d', '3d']

/** Lists the SLOs with their remaining error budgets and burn rates, or shows the one that the view has opened. */
export function Objectives({ view, show }: { view: View, show: Show }): JSX.Element {
  const session = useSession()
  const polled = usePolled<{ objectives: Objective[] }>('slo')
  const backfills = useBackfills()
  const [editing, edit] = useState<Origin | null>(null)
  const [backfillError, fail] = useState('')
  const list = polled.data?.objectives ?? []
  const refresh = (error = ''): void => {
    fail(error)
    polled.again()
    backfills.again()
  }
  const pageOf = (o: Objective): string => base + linkTo({ ...view, open: sloKey(o), range: initialRangeOf(o), end: null, from: undefined, creating: false })
  const opened = list.find(o => sloKey(o) === view.open)
  const failure = backfillError !== '' && <p class="error" role="alert">{backfillError}</p>
  if (opened) return <><PollStatus on={polled} />{failure}<SLOPage key={view.open} of={opened} history={seriesHistory(opened, list)} view={view} show={show} backfills={backfills} refresh={refresh} /></>
  if (view.open !== '' && !polled.data) return <PollStatus on={polled} />
  const edited = view.creating ? null : editing
  const closeEditor = (error?: string, previewed = false): void => {
    restoreFocus(edited ? `[aria-label="Edit ${CSS.escape(edited.name)}"]` : '.alerts-head .primary')
    edit(null)
    if (view.creating) show({ creating: false })
    refresh(error)
    if (edited && previewed) show({ open: keyOfOrigin(edited) }) // where the user confirms the recomputation
  }
  const openEditor = (origin: Origin | null): void => {
    edit(origin)
    if (view.creating !== (origin === null)) show({ creating: origin === null, open: '' })
  }
  return <>
    <PollStatus on={polled} />
    {view.creating && session.mayStore || edited
      ? <SLOEditor key={edited ? keyOfOrigin(edited) : ''} of={edited} done={closeEditor} />
      : <DraftList drafts={sloDrafts(session).map(d => ({ ...d, open: () => openEditor(d.origin) }))} />}
    {failure}
    {view.open !== '' && <p class="warning">The SLO in this link has been deleted, or is outside your scope.</p>}
    {polled.data && list.length === 0 && <p>No SLOs yet. A service level objective (SLO) sets the percentage of requests that must succeed.{!session.mayStore && ` Creating one requires ${session.storingRequires}.`} <a href={base + manualLink('slos')}>Learn more</a></p>}
    {list.length > 0 && <div class="wide-table slo-list" tabIndex={0} role="region" aria-label="SLOs"><table>
      <thead><tr>
        <th scope="col">State</th><th scope="col">SLO</th><th scope="col">Error budget remaining</th><th scope="col" class="number">Success rate</th>
        {windows.map((w, i) => <th key={w} scope="col" class="number" title="How fast the error budget is being used. At 1, it lasts exactly for the SLO window."><span class={i === 0 ? '' : 'unseen'}>Burn rate: </span>{w}</th>)}
        {session.mayStore && <th scope="col"><span class="unseen">Actions</span></th>}
      </tr></thead>
      <tbody>{list.map(o => <tr key={sloKey(o)}>
        <td class="word slo-state"><SLOState of={o} /></td>
        <th scope="row">
          <a href={pageOf(o)}><b>{o.name}</b></a> <i>target {o.target}&nbsp;% over {o.window}</i> {o.stored && <OwnerBadge of={o.stored} />}
          <div class="slo-remarks">
            <Marks labels={o.labels} names={Object.keys(o.labels)} />
            <ShortHistory of={o} />
            <SLOProblems of={o} />
            <BackfillStatus target={targetOf(o)} backfills={backfills} collapsed />
          </div>
        </th>
        <td class="word slo-budget forecast" data-label="Error budget remaining">
          <RemainingBudget of={o} href={graphOf(seriesOf('slo:error_budget_left:ratio', o), windowOf(o))} />
          {o.exhaustion_estimate.state === 'running_out' &&
            <small title="An estimate at the rate of the last hour">Runs out {timeLeftText(o.exhaustion_estimate.seconds)}</small>}
        </td>
        <td data-label="Success rate" {...exactProps(o.ratio)}>{successRate(o)}</td>
        {windows.map(w => <td key={w} data-label={`Burn rate (${w})`} class={w === '1h' ? '' : 'wide'}><Burn rate={o.burn_rates[w] ?? null} href={graphOf(seriesOf(`slo:burn_rate:ratio_rate${w}`, o), 86400)} /></td>)}
        {session.mayStore && <td class="slo-actions">
          {o.stored && mayChange(session, o) && <button class="quiet" aria-label={`Edit ${o.name}`} onClick={() => openEditor(originOf(o))}>Edit</button>}
        </td>}
      </tr>)}</tbody>
    </table></div>}
    {list.length > 0 && <p class="note">At a burn rate of 1, the error budget lasts exactly for the SLO window. At 14.4, a 30-day budget is exhausted in 50 hours.</p>}
  </>
}

const Burn = ({ rate, href }: { rate: number | null, href: string }): JSX.Element =>
  rate === null ? <>–</> : <a href={href} {...exactProps(rate)}>{short(rate)}</a>
