import type { JSX } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { exact, plural, short } from '../format'
import { graphOf, State } from '../parts'
import { Queries } from '../queries'
import type { Row } from '../result'
import { useSession } from '../session'
import { Spark } from '../spark'
import { inZoneOrder, webHostOf, type Node, type Status } from './status'
import { span, type Health } from './problems'

const figures = [
  { name: 'Memory', query: (own: string) => `process_resident_memory_bytes{${own}}`, unit: 'bytes' },
  { name: 'CPU (cores)', query: (own: string) => `rate(process_cpu_seconds_total{${own}}[1m])`, unit: '' },
  { name: 'Series', query: (own: string) => `strandline_head_series{${own}}`, unit: '' },
  { name: 'Ingested samples/s', query: (own: string) => `sum by (node, instance) (rate(strandline_ingest_written_total{${own}}[1m]))`, unit: '' },
] as const

const range = 3600

/** The last hour of all figures, which goes on by itself. */
function useFigures(ownSelector: string): (node: string, figure: number) => Row | undefined {
  const session = useSession()
  const [, redraw] = useState(0)
  const queries = useMemo(() => new Queries(session, () => redraw(n => n + 1)), [session])
  useEffect(() => () => queries.close(), [queries])
  useEffect(() => {
    if (ownSelector !== '') queries.show(figures.map(f => f.query(ownSelector)), { range, end: null }, 15)
  }, [queries, ownSelector])
  const { rows } = queries.frame
  // A server that has moved to another address has older series, which have no last value.
  return (node, figure) => rows.filter(r => r.query === figure && (r.labels.node ?? '') === node).sort((a, b) => lastAt(b) - lastAt(a))[0]
}

const lastAt = (r: Row): number => r.values.findLastIndex(v => v !== null)

const causesOf = ({ health }: Node): string[] => (health?.problems ?? []).map(p => p.cause).filter(cause => cause !== 'down')

function stateOf(node: Node): string {
  const { answers, state, replicas } = node
  const causes = causesOf(node)
  if (causes.length > 0) return `${answers ? 'unhealthy' : 'unreachable'}: ${causes.join(', ')}`
  if (!answers) return 'unreachable'
  if (state === 'draining' && replicas === 0) return 'drained, safe to remove'
  return state === 'member' ? 'up' : state
}

interface NodesProps { status: Status | null, stale: boolean, name: string, health: Health, stores: boolean, ownSelector: string, standby: boolean }

/** The status and resource usage of each node. A standalone server has one row. */
export function Nodes({ status, stale, name, health, stores, ownSelector, standby }: NodesProps): JSX.Element {
  const figure = useFigures(ownSelector)
  const nodes: { key: string, name: string, node?: Node }[] = status ? inZoneOrder(status.nodes).map(node => ({ key: node.name, name: node.name, node })) : [{ key: '', name }]
  const note = !stores && <p class="note">This server does not store its own metrics because {standby ? 'it is a standby' : <><code>self-scrape-interval</code> is 0</>}.</p>
  const isEmpty = !status && !standby && health.free.size === 0 && figures.every((_, i) => !figure('', i))
  if (note && isEmpty) return note

  return <div class="wide-table" tabIndex={0} role="region" aria-label="Servers"><table>
    <thead><tr>
      <th scope="col">{status ? 'Node' : 'Server'}</th>
      {figures.map(f => <th key={f.name} scope="col" class="number">{f.name}</th>)}
      <th scope="col" class="number">Free disk</th>
      {status && <th scope="col" class="number">Groups led</th>}
      {status && <th scope="col" class="number">Replicas</th>}
    </tr></thead>
    <tbody>{nodes.map(({ key, name, node }) => <tr key={key} class={node && !node.answers ? 'away' : ''}>
      <th scope="row"><b>{name}</b> {node && <NodeState node={node} stale={stale} />}{node?.zone && <i> · zone {node.zone}</i>}</th>
      {figures.map((f, i) => <td key={f.name}><Figure row={standby ? undefined : figure(key, i)} unit={f.unit} query={f.query(ownSelector)} /></td>)}
      <td title={exact(health.free.get(key) ?? null)}>{short(health.free.get(key) ?? null, 'bytes')}{health.full.has(key) && <i> full in {span(health.full.get(key) ?? 0)}</i>}</td>
      {node && <td>{node.leads}</td>}
      {node && <td>{plural(node.replicas, 'shard')}{node.bytes > 0 && <i>, {short(node.bytes, 'bytes')}</i>}</td>}
    </tr>)}</tbody>
  </table>{note}</div>
}

function NodeState({ node, stale }: { node: Node, stale: boolean }): JSX.Element {
  if (stale) return <State is="unknown" />
  return <State is={node.answers && causesOf(node).length === 0 ? 'ok' : 'error'} word={stateOf(node)} />
}

const maxAlternatives = 5

/** Suggests the nodes that were running when the connected node last reported the status. */
export function OtherNodes({ status }: { status: Status }): JSX.Element | null {
  const others = inZoneOrder(status.nodes).filter(n => n.answers && n.name !== status.node).slice(0, maxAlternatives)
  if (others.length === 0) return null

  return <p class="other-nodes">
    The last status came from {status.node}. If this page does not recover, open it on another node:{' '}
    {others.map((n, i) => <span key={n.name}>{i > 0 && ', '}{webHostOf(n) === '' ? n.name : <a href={`//${webHostOf(n)}/cluster`}>{n.name}</a>}</span>)}.
  </p>
}

/** A value with its sparkline, which starts at the first sample. */
function Figure({ row, unit, query }: { row: Row | undefined, unit: string, query: string }): JSX.Element {
  if (!row) return <>–</>
  return <a href={graphOf(query)} title={`${exact(row.last)} (open in Explore)`}><span class="line wide"><Spark values={row.values.slice(row.values.findIndex(v => v !== null))} /></span> <span class="figure">{short(row.last, unit)}</span></a>
}
