import type { JSX } from 'preact'
import { matcher } from '../matchers'
import { short } from '../format'
import { graphOf } from '../parts'
import { usePolled } from '../polled'
import { number, type Labels } from '../result'
import type { Family, Vector } from './status'

/** A limit of a user or token, and the part of it that is used. */
export interface Quota { name: string, limit: string, used: number }

/** From this part on somebody is near a limit. */
export const near = 0.8

const metric = 'strandline_quota_used_ratio'
const maxRows = 50

/** The most that any server has stored of the last minutes, or that this one tells now; the fullest first. */
export function useQuotas(ownSelector: string): Quota[] {
  const stored = usePolled<Vector>(ownSelector === '' ? '' : 'query', { query: `max by (name, limit) (max_over_time(${metric}{${ownSelector}}[5m]))` }, 15_000).data
  const own = usePolled<Family[]>('status/self_metrics', { metric_name_pattern: metric }).data
  const all = new Map<string, Quota>()
  const note = ({ name = '', limit = '' }: Labels, used: number): void => {
    const key = `${limit} ${name}`
    all.set(key, { name, limit, used: Math.max(used, all.get(key)?.used ?? 0) })
  }
  for (const r of stored?.result ?? []) note(r.metric, number(r.value[1]))
  for (const { label = [], gauge } of own?.[0]?.metric ?? []) note(Object.fromEntries(label.map(l => [l.name, l.value])), gauge?.value ?? 0)
  return [...all.values()].sort((a, b) => b.used - a.used)
}

/** Shows how much of its limits each user and token uses. */
export function Quotas({ quotas }: { quotas: Quota[] }): JSX.Element | null {
  if (quotas.length === 0) return null
  return <section aria-label="Per-client limits">
    <h2>Per-client limits <i>peak usage in the last 5m{quotas.length > maxRows && `, top ${maxRows} of ${quotas.length}`}</i></h2>
    <table><tbody>{quotas.slice(0, maxRows).map(({ name, limit, used }) => <tr key={`${limit} ${name}`}>
      <th scope="row">{name}</th>
      <td><meter high={near} value={used} aria-hidden="true" /></td>
      <td><a href={graphOf(`${metric}{${matcher('name', '=', name)},${matcher('limit', '=', limit)}}`)}>{short(used, 'ratio', 0)}</a></td>
      <td class="word"><code>{limit}</code></td>
    </tr>)}</tbody></table>
  </section>
}
