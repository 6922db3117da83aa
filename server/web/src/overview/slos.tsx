import type { JSX } from 'preact'
import { base } from '../address'
import { timeLeftText } from '../alerts/budget'
import { OwnerBadge } from '../alerts/owner'
import { BurnRate, initialRangeOf, RemainingBudget, SLOState, type Objective } from '../alerts/slo'
import { linkTo, parseView, sloKey } from '../alerts/state'
import { atRisk } from './summary'

const maxListed = 5

const pageOf = (o: Objective): string =>
  base + linkTo({ ...parseView(new URL('http://page/alerts')), tab: 'objectives', open: sloKey(o), range: initialRangeOf(o) })

/** Lists the SLOs that are at risk, if there are any. */
export function SLOsAtRisk({ objectives, status }: { objectives: Objective[], status: JSX.Element }): JSX.Element | null {
  const risky = atRisk(objectives)
  if (risky.length === 0) return null

  const omitted = risky.length - maxListed
  return <section aria-label="SLOs at risk">
    <div class="section-head">
      <h2>SLOs at risk</h2>
      <a href={`${base}alerts?show=objectives`}>All SLOs{omitted > 0 && ` (${omitted} more at risk)`}</a>
    </div>
    {status}
    <table>
      <thead><tr><th scope="col">SLO</th><th scope="col">State</th><th scope="col">Error budget remaining</th><th scope="col" class="number wide">Burn rate (1h)</th></tr></thead>
      <tbody>{risky.slice(0, maxListed).map(o => <tr key={sloKey(o)}>
        <th scope="row"><a href={pageOf(o)}>{o.name}</a> <i>{o.target}&nbsp;% over {o.window}</i> {o.stored && <OwnerBadge of={o.stored} />}</th>
        <td class="word">{o.state === 'ok' ? (o.exhaustion_estimate.state === 'running_out' ? 'running out' : 'low budget') : <SLOState of={o} />}</td>
        <td class="word">
          <RemainingBudget of={o} />
          {o.exhaustion_estimate.state === 'running_out' && <i title="An estimate at the rate of the last hour">Runs out {timeLeftText(o.exhaustion_estimate.seconds)}</i>}
        </td>
        <td class="wide"><BurnRate of={o} window="1h" /></td>
      </tr>)}</tbody>
    </table>
  </section>
}
