import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { ActionButton, ActionStatus, useAction } from '../action'
import { plural, short } from '../format'
import { State } from '../parts'
import { useOwnSelector } from '../ownseries'
import { usePolled, type Polled } from '../polled'
import { useSession } from '../session'
import { byNode, inZoneOrder, leaderOf, moveError, type Member, type Move, type Shard, type Status, type Vector } from './status'

const normalLag = 10 // Raft log entries; nodes are polled at slightly different times, so a small lag is normal

const maxExpandedGroups = 20

/** Returns the problems of a group as states and their labels. */
function problemsOf(g: Shard, { nodes, underReplicated = [], zoneWarnings = [] }: Status): [string, string][] {
  const found: [string, string][] = []
  if (g.leader === '') found.push(['error', 'no leader'])
  if (underReplicated.some(shard => g.group === `shard ${shard}`)) found.push(['error', 'under-replicated'])
  // The server decides whether the zones are a problem. During a move, for example, a shard has an extra replica.
  if (zoneWarnings.length === 0) return found
  const zones = (g.members ?? []).filter(m => m.voter).map(m => nodes.find(n => n.name === m.address)?.zone ?? '')
  for (const zone of new Set(zones)) {
    const count = zones.filter(z => z === zone).length
    if (zone !== '' && count >= Math.max(2, zones.length / 2)) found.push(['ticket', `${count} replicas in zone ${zone}`])
  }
  return found
}

/** Shows the role and lag of every replica. Groups with problems come first. */
export function Shards({ status }: { status: Status }): JSX.Element {
  const nodes = inZoneOrder(status.nodes)
  const groups = status.groups.map(g => ({ g, problems: problemsOf(g, status) }))
  const severity = (problems: [string, string][]): number => problems.reduce((sum, [state]) => sum + (state === 'error' ? 2 : 1), 0)
  groups.sort((a, b) => severity(b.problems) - severity(a.problems))
  // Decided only once, so that a split or a repair does not collapse the table while it is being read.
  const [open] = useState(groups.length <= maxExpandedGroups || groups.some(g => g.problems.length > 0))
  const members = status.groups.flatMap(g => g.members ?? [])
  const up = new Set(nodes.filter(n => n.answers).map(n => n.name))
  const unreachable = members.filter(m => !up.has(m.address)).length
  const lagging = members.filter(m => m.lag > normalLag).length
  return <details open={open}>
    <summary><b>Shards</b> <i>{plural(groups.length, 'Raft group')}, {unreachable > 0 && `${plural(unreachable, 'replica')} unreachable, `}{lagging === 0 ? 'none lagging' : `${plural(lagging, 'replica')} lagging`}</i></summary>
    <div class="wide-table matrix" tabIndex={0} role="region" aria-label="Shards"><table>
      <thead><tr><th scope="col">Group</th>{nodes.map(n => <th key={n.name} scope="col"><b>{n.name}</b>{n.zone && <> <i>{n.zone}</i></>}</th>)}</tr></thead>
      <tbody>{groups.map(({ g, problems }) => <tr key={g.group}>
        <th scope="row">{g.group}{problems.map(([state, word]) => <> <State is={state} word={word} /></>)}</th>
        {nodes.map(n => <td key={n.name} class="word"><Replica of={g.members?.find(m => m.address === n.name)} leads={leaderOf(g) === n.name} up={n.answers} /></td>)}
      </tr>)}</tbody>
    </table></div>
  </details>
}

function Replica({ of: m, leads, up }: { of: Member | undefined, leads: boolean, up: boolean }): JSX.Element {
  if (!m) return <></>
  if (!up) return <State is="error" word="unreachable" />
  if (!m.answers) return <State is="pending" word={m.voter ? 'not running' : 'starting'} />
  const lag = m.lag > normalLag ? `, ${plural(m.lag, 'entry', 'entries')} lagging` : ''
  if (leads) return <b>leader</b>
  if (m.voter) return <span>follower{lag}</span>
  return lag === '' ? <span>non-voter</span> : <State is="pending" word={`catching up${lag}`} />
}

const ended = (m: Move): boolean => m.phase === 'done' || m.phase === 'undone'

/** Shows the rate at which a node copies blocks from other nodes. */
function Fetching({ node }: { node: string }): JSX.Element | null {
  const own = useOwnSelector()
  const rate = byNode(usePolled<Vector>(own === '' ? '' : 'query', { query: `sum by (node) (rate(strandline_cluster_fetched_bytes_total{${own}}[1m]))` })).get(node)
  return rate === undefined ? null : <span class="note">, {rate > 0 ? `copying at ${short(rate, 'bytes/s')}` : 'no blocks copied in the last minute'}</span>
}

/** Lists unfinished shard moves, and lets an admin pause, resume or cancel them. */
export function Moves({ status }: { status: Polled<Status> }): JSX.Element | null {
  const session = useSession()
  const action = useAction(status)
  const { plan, moves = [] } = status.data ?? {}
  if (!plan || plan.state === 'done' || plan.state === 'cancelled') return null

  const remaining = moves.filter(m => !ended(m))
  const planned = remaining.length > 1 ? ` and cancel ${plural(remaining.length - 1, 'planned move')}` : ''
  const change = (what: string) => (): Promise<unknown> => session.server.answer(`admin/cluster/${what}`, {}, undefined, true)
  return <section aria-label="Shard moves">
    <h2>Shard moves <i>{plan.why}: {moves.length - remaining.length} of {moves.length} done, {plan.state}</i></h2>
    <ul>{remaining.map(m => <li key={`${m.shard} ${m.to ?? ''}`}>
      shard {m.shard} {m.from && `from ${m.from}`} {m.to && `to ${m.to}`}: {m.phase === 'planned' ? m.phase : <b>{m.phase}</b>}
      {moveError(m) !== '' ? <> <span class="error">{moveError(m)}</span></> : m.phase === 'catching up' && <Fetching node={m.to ?? ''} />}
    </li>)}</ul>
    {session.may('admin') && plan.state !== 'cancelling' && <p>
      <ActionButton action={action} work={change(plan.state === 'paused' ? 'resume' : 'pause')}>{plan.state === 'paused' ? 'Resume' : 'Pause after the current step'}</ActionButton>{' '}
      <ActionButton action={action} work={change('cancel')} class="danger"
        confirm={`Roll back the current move${planned}? The data that it has copied is discarded. Completed moves remain.`}>Roll back the current move{planned}</ActionButton>
    </p>}
    <ActionStatus of={action} />
  </section>
}
