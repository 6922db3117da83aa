import type { JSX } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { serverNow } from '../clock'
import { time } from '../format'
import { useServer } from '../ruleview'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { Span } from '../span'
import { diagnose, type Difference, type Evaluate, type Finding, type Sample } from './diagnose'
import { QueryTrace } from './trace'
import { sizeOf, treeOf } from './tree'
import './style.css'

const maxParts = 100 // each requires at least one query
const maxValues = 3 // that are listed per label and side

interface Props {
  query: string
  span: Span
  step: number | null // of the graph; null if there is no range query to trace
  failed?: boolean
}

/** Shows the number of series in each part of a query, why parts are empty or fail, and the query's timing trace. */
export function Explain({ query, span, step, failed = false }: Props): JSX.Element {
  const [traced, trace] = useState(false)
  return <div class="explain">
    <Tree key={JSON.stringify([query, span.end])} query={query} end={span.end} failed={failed} />
    {step !== null && <details open={traced} onToggle={e => trace(e.currentTarget.open)}>
      <summary>Timing trace</summary>
      {traced && <QueryTrace query={query} span={span} step={step} />}
    </details>}
  </div>
}

function Tree({ query, end, failed }: { query: string, end: number | null, failed: boolean }): JSX.Element {
  const session = useSession()
  const server = useServer()
  const tree = useMemo(() => treeOf(query), [query])
  const tooLarge = tree !== null && sizeOf(tree) > maxParts
  const [at] = useState(() => Math.min(end ?? Infinity, Math.floor(serverNow())))
  const [root, setRoot] = useState<Finding | null>(null)
  const [error, fail] = useState('')
  useEffect(() => {
    if (!tree || tooLarge) return undefined
    const abort = new AbortController()
    const evaluate: Evaluate = async (expr, limit) => {
      const { data } = await server.answer('query', { query: expr, time: String(at), limit: String(limit) }, abort.signal, true)
      return (data as { result: Sample[] }).result
    }
    diagnose(evaluate, tree).then(setRoot, (e: unknown) => {
      if (abort.signal.aborted) return
      session.judge(e)
      fail(errorMessage(e))
    })
    return () => abort.abort()
  }, [tree])
  if (!tree) return <p class="note">The expression cannot be split into parts. Check its syntax.</p>
  if (tooLarge) return <p class="note">The expression has more than {maxParts} parts. Explain a smaller part of it.</p>
  if (error !== '') return <p class="error" role="alert">{error}</p>
  if (!root) return <p class="note">Evaluating each part of the expression…</p>
  return <>
    <h2>Series in each part of the expression <i>at {time(at)}</i></h2>
    <ul class="expression-tree" aria-label="Expression tree"><Branch finding={root} /></ul>
    {failed && !root.failed && <p class="note">No part fails at this time. The error may occur earlier in the time range, or only for the whole range. Select a shorter or an earlier range.</p>}
  </>
}

function Branch({ finding }: { finding: Finding }): JSX.Element {
  const { part, operands, error, reason, differences = [] } = finding
  return <li>
    <div class="part"><code title={part.query}>{part.label}</code> <Count finding={finding} /></div>
    {(error !== undefined || reason !== undefined) && <div class="cause">
      {error !== undefined && <p class="error">{error}</p>}
      {reason !== undefined && <p class="warning">{reason}</p>}
      {differences.length > 0 && <Differences of={differences} />}
    </div>}
    {operands.length > 0 && <ul>{operands.map((operand, i) => <Branch key={i} finding={operand} />)}</ul>}
  </li>
}

function Count({ finding: { part, series, failed, error } }: { finding: Finding }): JSX.Element {
  if (series !== undefined) return <span class={series === 0 ? 'series empty' : 'series'}>{series.toLocaleString('en')} series</span>
  return <span class="series">{error !== undefined ? 'failed' : failed ? 'not evaluated' : part.type}</span>
}

function valuesText(values: string[]): string {
  const listed = values.slice(0, maxValues).map(value => value === '' ? 'not set' : JSON.stringify(value)).join(', ')
  return values.length > maxValues ? `${listed} and ${values.length - maxValues} more` : listed
}

const Differences = ({ of }: { of: Difference[] }): JSX.Element => <table aria-label="Labels that differ">
  <thead><tr><th scope="col">Label</th><th scope="col">Left side</th><th scope="col">Right side</th></tr></thead>
  <tbody>{of.map(d => <tr key={d.label}><th scope="row"><code>{d.label}</code></th><td>{valuesText(d.left)}</td><td>{valuesText(d.right)}</td></tr>)}</tbody>
</table>
