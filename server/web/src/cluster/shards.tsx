import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { plural, short } from '../format'
import { State } from '../parts'
import { usePolled } from '../polled'
import { said } from '../server'
import { useSession } from '../session'
import { byNode, leaderOf, obstacle, type Member, type Move, type Status, type Vector } from './status'

const usual = 10 // entries that may come while one node after another is asked

/** Who has a replica of what, who leads, and who is behind. */
export function Shards({ status: { nodes, groups } }: { status: Status }): JSX.Element {
  const members = groups.flatMap(g => g.members ?? [])
  const up = new Set(nodes.filter(n => n.answers).map(n => n.name))
  const away = members.filter(m => !up.has(m.address)).length
  const behind = members.filter(m => m.lag > usual).length
  return <details open={groups.length <= 20}>
    <summary><b>Shards</b> <i>{plural(groups.length, 'group')}, {away > 0 && `${plural(away, 'replica')} away, `}{behind === 0 ? 'none is behind' : `${plural(behind, 'replica')} behind`}</i></summary>
    <div class="wide-table" tabIndex={0} role="region" aria-label="Shards"><table class="even">
      <thead><tr><th scope="col">group</th>{nodes.map(n => <th key={n.name} scope="col">{n.name}</th>)}</tr></thead>
      <tbody>{groups.map(g => <tr key={g.group}>
        <th scope="row">{g.group}{g.leader === '' && <> <State is="error" word="no leader" /></>}</th>
        {nodes.map(n => <td key={n.name} class="word"><Replica of={g.members?.find(m => m.address === n.name)} leads={leaderOf(g) === n.name} up={n.answers} /></td>)}
      </tr>)}</tbody>
    </table></div>
  </details>
}

function Replica({ of: m, leads, up }: { of: Member | undefined, leads: boolean, up: boolean }): JSX.Element {
  if (!m) return <></>
  if (!up) return <State is="error" word="away" />
  if (!m.answers) return <State is="pending" word={m.voter ? 'does not run' : 'starts'} />
  const lag = m.lag > usual ? `, ${plural(m.lag, 'entry', 'entries')} behind` : ''
  if (leads) return <b>leads</b>
  if (m.voter) return <span>follows{lag}</span>
  return lag === '' ? <span>follows without a vote</span> : <State is="pending" word={`catches up${lag}`} />
}

const ended = (m: Move): boolean => m.phase === 'done' || m.phase === 'undone'

/** How fast a node gets blocks from the others. */
function Fetching({ node }: { node: string }): JSX.Element | null {
  const rate = byNode(usePolled<Vector>('query', { query: 'sum by (node) (rate(strandline_cluster_fetched_bytes_total{job="strandline"}[1m]))' })).get(node)
  return rate === undefined ? null : <span class="note">, {rate > 0 ? `fetches ${short(rate, 'bytes/s')}` : 'has fetched no block in the last minute'}</span>
}

/** The moves under way, and how to hold them. */
export function Moves({ status: { plan, moves = [] }, changed }: { status: Status, changed: () => void }): JSX.Element | null {
  const session = useSession()
  const [error, fail] = useState('')
  if (!plan || plan.state === 'done' || plan.state === 'cancelled') return null
  const left = moves.filter(m => !ended(m))
  const change = (what: string): void => void session.server.answer(`admin/cluster/${what}`, {}, undefined, true).then(() => {
    fail('')
    changed()
  }, (e: unknown) => fail(said(e)))
  return <section aria-label="Moves">
    <h2>Moves <i>{plan.why}: {moves.length - left.length} of {moves.length} done, {plan.state}</i></h2>
    <ul>{left.map(m => <li key={`${m.shard} ${m.to ?? ''}`}>
      shard {m.shard} {m.from && `from ${m.from}`} {m.to && `to ${m.to}`}: {m.phase === 'planned' ? m.phase : <b>{m.phase}</b>}
      {obstacle(m) !== '' ? <> <span class="error">{obstacle(m)}</span></> : m.phase === 'catching up' && <Fetching node={m.to ?? ''} />}
    </li>)}</ul>
    {session.may('admin') && plan.state !== 'cancelling' && <p>
      {plan.state === 'paused' ? <button onClick={() => change('resume')}>Go on</button> : <button onClick={() => change('pause')}>Pause after this step</button>}{' '}
      <button class="danger" onClick={() => change('cancel')}>Undo the move under way{left.length > 1 && ` and drop ${plural(left.length - 1, 'other')}`}</button>
    </p>}
    {error !== '' && <p class="error" role="alert">{error}</p>}
  </section>
}
