import { useEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { serverNow } from '../clock'
import { short } from '../format'
import { useServer } from '../ruleview'
import { errorMessage } from '../server'
import { alignedRange, type Span } from '../span'

/** What was done for a query: see the manual's page queries. */
interface Trace { name: string, seconds: number, seriesIn?: number, seriesOut?: number, samples?: number, bytes?: number, engine?: string, note?: string, parts?: Trace[] }

interface Line { depth: number, of: Trace }

const flat = (t: Trace, depth = 0): Line[] => [{ depth, of: t }, ...(t.parts ?? []).flatMap(p => flat(p, depth + 1))]

const engines: Record<string, string> = { columns: 'columnar engine', prometheus: 'Prometheus engine', cache: 'cached result' }

/** Runs a query again with tracing, and shows the cost of each operation. */
export function QueryTrace({ query, span, step }: { query: string, span: Span, step: number }): JSX.Element {
  const server = useServer()
  const [trace, set] = useState<Trace | null>(null)
  const [error, fail] = useState('')
  useEffect(() => {
    const abort = new AbortController()
    const to = span.end ?? serverNow()
    const [start, end] = alignedRange(to - span.range, to, step) // the same steps as in the graph
    set(null)
    fail('')
    server.answer('query_range', { query, start: String(start), end: String(end), step: String(step), trace: '1', nocache: '1' }, abort.signal, true)
      .then(a => set(a.trace as Trace), (e: unknown) => {
        if (!abort.signal.aborted) fail(errorMessage(e))
      })
    return () => abort.abort()
  }, [query, span.range, span.end, step])
  if (error !== '') return <p class="error" role="alert">{error}</p>
  if (!trace) return <p class="note">Running the query again without the cache…</p>
  const engine = engines[trace.engine ?? '']
  const count = (n: number | undefined): string => n === undefined ? '' : short(n)
  return <table>
    <caption>Query trace{engine && ` (${engine})`}</caption>
    <thead><tr><th scope="col">Operation</th><th scope="col" class="number">Duration</th><th scope="col" class="number">Series</th><th scope="col" class="number">Samples</th><th scope="col" class="number">Bytes read</th></tr></thead>
    <tbody>{flat(trace).map(({ depth, of }, i) => <tr key={i}>
      <th scope="row" style={{ paddingLeft: `${8 + 16 * depth}px` }}><code>{of.name}</code>{of.note && <span class="note"> {of.note}</span>}</th>
      <td><meter aria-hidden="true" min={0} max={trace.seconds} value={of.seconds} /> {short(of.seconds, 'seconds')}</td>
      <td>{of.seriesIn !== undefined && of.seriesIn !== of.seriesOut && `${count(of.seriesIn)} → `}{count(of.seriesOut)}</td>
      <td>{count(of.samples)}</td>
      <td>{of.bytes === undefined ? '' : short(of.bytes, 'bytes')}</td>
    </tr>)}</tbody>
  </table>
}
