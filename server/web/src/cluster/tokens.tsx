import type { JSX } from 'preact'
import { useOwnSelector } from '../ownseries'
import { Since } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { number } from '../result'
import type { Sample } from './losses'
import type { Family, Vector } from './status'
import { tokenUses } from './tokenuse'

const metric = 'strandline_token_last_used_timestamp_seconds'

// A process forgets the times when it restarts, so they are also read from the stored metrics.
const history = '7d'

/** Shows when each token was last used, so that an operator can see whether a rotation is complete. */
export function Tokens(): JSX.Element | null {
  const ownSelector = useOwnSelector()
  const selector = `${metric}{${ownSelector}}`
  const query = `max by (name, position) (max_over_time(${selector}[${history}])) and on (name, position) ${selector}`
  const stored = usePolled<Vector>(ownSelector === '' ? '' : 'query', { query }, 15_000)
  const own = usePolled<Family[]>('status/self_metrics', { metric_name_pattern: metric }).data

  const samples: Sample[] = (stored.data?.result ?? []).map(r => ({ labels: r.metric, value: number(r.value[1]) }))
  for (const { label = [], gauge } of own?.[0]?.metric ?? []) {
    samples.push({ labels: Object.fromEntries(label.map(l => [l.name, l.value])), value: gauge?.value ?? 0 })
  }
  if (samples.length === 0) return null

  // Without the stored metrics, a token can seem unused although other nodes receive it.
  const isComplete = stored.data !== null
  const unused = isComplete ? 'No use is recorded' : 'Unknown'
  return <section aria-label="Tokens">
    <h2>Tokens <i>{isComplete ? 'last use on any node' : 'last use on this node since it started'}</i></h2>
    <PollStatus on={stored} />
    <table><tbody>{tokenUses(samples).map(({ name, position, lastUsed }) => <tr key={`${position} ${name}`}>
      <th scope="row">{name}{position > 0 && <i> token {position}</i>}</th>
      <td class="word">{lastUsed === null ? unused : <Since t={lastUsed} />}</td>
    </tr>)}</tbody></table>
  </section>
}
