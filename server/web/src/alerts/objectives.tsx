import type { JSX } from 'preact'
import { matcher } from '../complete'
import { duration, exact, short } from '../format'
import { Remarks, usePolled } from '../polled'
import type { Labels } from '../result'
import { graphOf, Marks, State } from '../parts'

/** An objective as /api/v1/slo tells it; null is what nobody knows. */
interface Objective {
  name: string
  target: number // percent
  window: string
  labels: Labels
  state: 'ok' | 'ticket' | 'page' | 'no_data' | 'error'
  error?: string
  ratio: number | null
  error_budget: { total: number, left: number | null }
  burn_rates: Record<string, number | null>
}

const windows = ['5m', '1h', '6h', '1d', '3d']
const words = { ok: 'ok', ticket: 'burns', page: 'burns fast', no_data: 'no events', error: 'error' }

const seriesOf = (metric: string, name: string): string => `${metric}{${matcher('slo', '=', name)}}`

/** All objectives: what is left of their budgets, and how fast it goes. */
export function Objectives(): JSX.Element {
  const polled = usePolled<{ objectives: Objective[] }>('slo')
  const list = polled.data?.objectives ?? []
  return <>
    <Remarks on={polled} />
    {polled.data && list.length === 0 && <p>There are no objectives yet. An objective says how large a part of all requests should succeed; list yours under <code>slo</code> in the config file.</p>}
    {list.length > 0 && <div class="wide-table" tabIndex={0} role="region" aria-label="Objectives"><table>
      <thead><tr>
        <th scope="col">state</th><th scope="col">objective</th><th scope="col" class="number wide">good</th><th scope="col">budget left</th>
        {windows.map(w => <th key={w} scope="col" class={`number ${w === '1h' ? '' : 'wide'}`} title="How fast the budget goes: at 1 it lasts for just the window">burn rate {w}</th>)}
      </tr></thead>
      <tbody>{list.map(o => <tr key={o.name}>
        <td class="word"><State is={o.state} word={words[o.state]} /></td>
        <th scope="row"><b>{o.name}</b> <i>{o.target}&nbsp;% over {o.window}</i> <Marks labels={o.labels} names={Object.keys(o.labels)} />{o.error && <p class="error">{o.error}</p>}</th>
        <td class="wide" title={exact(o.ratio)}>{o.ratio === null ? '–' : `${(Math.floor(o.ratio * 1e5) / 1e3).toLocaleString('en')} %`}</td>
        <td class="word"><Left of={o.error_budget.left} href={graphOf(seriesOf('slo:error_budget_left:ratio', o.name), 7 * 86400)} /></td>
        {windows.map(w => <td key={w} class={w === '1h' ? '' : 'wide'}><Burn rate={o.burn_rates[w] ?? null} href={graphOf(seriesOf(`slo:burn_rate:ratio_rate${w}`, o.name), 86400)} /></td>)}
      </tr>)}</tbody>
    </table></div>}
    {list.length > 0 && <p class="note">A burn rate of 1 spends the budget in exactly its window; one of {short(14.4)} spends that of 30 days in {duration(50 * 3600)}.</p>}
  </>
}

const Burn = ({ rate, href }: { rate: number | null, href: string }): JSX.Element =>
  rate === null ? <>–</> : <a href={href} title={exact(rate)}>{short(rate)}</a>

/** The part of a budget that is left; below 0 the objective is missed. */
function Left({ of, href }: { of: number | null, href: string }): JSX.Element {
  if (of === null) return <>–</>
  return <><meter min={0} max={1} low={0.25} value={Math.max(0, of)} aria-hidden="true" /> <a href={href} title={exact(of)}>{short(of, 'ratio')}</a>{of < 0 && <> <span class="error">missed</span></>}</>
}
