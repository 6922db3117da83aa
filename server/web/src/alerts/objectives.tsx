import type { JSX } from 'preact'
import { base } from '../address'
import { matcher } from '../matchers'
import { exact, short } from '../format'
import { manualLink } from '../manual'
import { PollStatus, usePolled } from '../polled'
import type { Labels } from '../result'
import { graphOf, Marks, QueryAnnotations, State } from '../parts'

/** An objective as /api/v1/slo tells it; null is what nobody knows. */
interface Objective {
  name: string
  target: number // percent
  window: string
  labels: Labels
  state: 'ok' | 'ticket' | 'page' | 'no_data' | 'error'
  error?: string
  warnings?: string[]
  infos?: string[]
  ratio: number | null
  error_budget: { total: number, left: number | null }
  burn_rates: Record<string, number | null>
}

const windows = ['5m', '1h', '6h', '1d', '3d']
const stateNames = { ok: 'ok', ticket: 'slow burn', page: 'fast burn', no_data: 'no data', error: 'error' }

const seriesOf = (metric: string, name: string): string => `${metric}{${matcher('slo', '=', name)}}`

/** Lists the SLOs with their remaining error budgets and burn rates. */
export function Objectives(): JSX.Element {
  const polled = usePolled<{ objectives: Objective[] }>('slo')
  const list = polled.data?.objectives ?? []
  return <>
    <PollStatus on={polled} />
    {polled.data && list.length === 0 && <p>No SLOs are configured. A service level objective (SLO) sets the percentage of requests that must succeed. Define SLOs under <code>slo</code> in the configuration file. <a href={base + manualLink('slos')}>Learn more</a></p>}
    {list.length > 0 && <div class="wide-table" tabIndex={0} role="region" aria-label="SLOs"><table>
      <thead><tr>
        <th scope="col">State</th><th scope="col">SLO</th><th scope="col" class="number wide">Success rate</th><th scope="col">Error budget remaining</th>
        {windows.map(w => <th key={w} scope="col" class={`number ${w === '1h' ? '' : 'wide'}`} title="How fast the error budget is being used. At 1, it lasts exactly for the SLO window.">Burn rate ({w})</th>)}
      </tr></thead>
      <tbody>{list.map(o => <tr key={o.name}>
        <td class="word"><State is={o.state} word={stateNames[o.state]} /></td>
        <th scope="row"><b>{o.name}</b> <i>(target {o.target}&nbsp;% over {o.window})</i> <Marks labels={o.labels} names={Object.keys(o.labels)} />{o.error && <p class="error">{o.error}</p>}<QueryAnnotations of={o} /></th>
        <td class="wide" title={exact(o.ratio)}>{o.ratio === null ? '–' : `${(Math.floor(o.ratio * 1e5) / 1e3).toLocaleString('en')} %`}</td>
        <td class="word"><RemainingBudget of={o.error_budget.left} href={graphOf(seriesOf('slo:error_budget_left:ratio', o.name), 7 * 86400)} /></td>
        {windows.map(w => <td key={w} class={w === '1h' ? '' : 'wide'}><Burn rate={o.burn_rates[w] ?? null} href={graphOf(seriesOf(`slo:burn_rate:ratio_rate${w}`, o.name), 86400)} /></td>)}
      </tr>)}</tbody>
    </table></div>}
    {list.length > 0 && <p class="note">At a burn rate of 1, the error budget lasts exactly for the SLO window. At 14.4, a 30-day budget is exhausted in 50 hours.</p>}
  </>
}

const Burn = ({ rate, href }: { rate: number | null, href: string }): JSX.Element =>
  rate === null ? <>–</> : <a href={href} title={exact(rate)}>{short(rate)}</a>

/** The remaining fraction of an error budget. It is negative if the SLO is violated. */
function RemainingBudget({ of, href }: { of: number | null, href: string }): JSX.Element {
  if (of === null) return <>–</>
  return <><meter min={0} max={1} low={0.25} value={Math.max(0, of)} aria-hidden="true" /> <a href={href} title={exact(of)}>{short(of, 'ratio')}</a>{of < 0 && <> <span class="error">exhausted</span></>}</>
}
