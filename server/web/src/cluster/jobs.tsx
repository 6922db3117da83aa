import type { JSX } from 'preact'
import { duration, short } from '../format'
import { PollStatus, usePolled } from '../polled'

interface Job {
  node?: string
  kind: string
  shard?: number
  state: 'running' | 'waiting' | 'postponed'
  waitingFor?: string
  seconds: number
  progress?: number
  memoryBytes: number
  crashes?: number
  retryInSeconds?: number
}

const minDuration = 1 // seconds; shorter jobs would only flicker

/** Lists the running, waiting and postponed background jobs of all nodes. */
export function Jobs(): JSX.Element {
  const polled = usePolled<Job[]>('status/jobs')
  const list = (polled.data ?? []).filter(j => j.state === 'postponed' || j.seconds >= minDuration)
  const clustered = list.some(j => j.node !== undefined)
  return <section>
    <h2>Background jobs</h2>
    <PollStatus on={polled} />
    {polled.data && list.length === 0 && <p class="note">No jobs have been running or waiting for more than a second.</p>}
    {list.length > 0 && <div class="wide-table" tabIndex={0} role="region" aria-label="Background jobs"><table>
      <thead><tr>
        <th scope="col">Job</th>{clustered && <th scope="col">Node</th>}<th scope="col">State</th>
        <th scope="col" class="number">Progress</th><th scope="col" class="number">Duration</th><th scope="col" class="number wide">Memory</th>
      </tr></thead>
      <tbody>{list.map((j, i) => <tr key={i}>
        <th scope="row">{j.kind.replaceAll('_', ' ')} {j.shard !== undefined && <i>shard {j.shard}</i>}</th>
        {clustered && <td class="word">{j.node}</td>}
        <td class="word"><State job={j} /></td>
        <td>{j.progress === undefined ? '–' : `${Math.floor(100 * j.progress)}%`}</td>
        <td>{j.state === 'postponed' ? '–' : duration(Math.round(j.seconds))}</td>
        <td class="wide">{j.memoryBytes > 0 ? short(j.memoryBytes, 'bytes') : '–'}</td>
      </tr>)}</tbody>
    </table></div>}
  </section>
}

function State({ job }: { job: Job }): JSX.Element {
  if (job.state === 'postponed') return <span class="warning">postponed after {job.crashes} crashes, retry in {duration(Math.ceil(job.retryInSeconds ?? 0))}</span>
  return <>{job.state}{job.waitingFor !== undefined && ` for ${job.waitingFor}`}</>
}
