import { parser } from '@prometheus-io/lezer-promql'
import type { JSX } from 'preact'
import { plural, shifted } from './format'
import { Remarks, usePolled } from './polled'
import { keyOf, type Labels } from './result'
import { Name } from './tables'

/** Reports whether a query gives a range vector, such as up[5m], which has no value at a step. */
export function isRange(query: string): boolean {
  let node = parser.parse(query).topNode.getChild('Expr')
  while (node && ['ParenExpr', 'OffsetExpr', 'StepInvariantExpr'].includes(node.name)) node = node.getChild('Expr')
  return node?.name === 'MatrixSelector' || node?.name === 'SubqueryExpr'
}

interface Series { metric: Labels, values?: [number, string][], histograms?: [number, { count: string, sum: string }][] }

const mostSeries = 20
const mostSamples = 100 // of each

/** The samples of a range vector, with their own times and all digits. Without an end they are those of now. */
export function Samples({ query, end }: { query: string, end: number | null }): JSX.Element {
  const polled = usePolled<{ result: Series[] }>('query', { query, limit: String(mostSeries + 1), ...end === null ? {} : { time: String(end) } }, end === null ? 5000 : 0)
  const all = polled.data?.result
  return <>
    <Remarks on={{ ...polled, warnings: polled.warnings.filter(w => !w.includes('due to limit')) }} />
    {all && <p class="note">
      {all.length === 0 ? 'No samples in this window.' : `These are the samples themselves${all.length > mostSeries ? `, of the first ${mostSeries} series` : ''}.`} For a graph, put a function such as <code>rate</code> around the query.
    </p>}
    <div class="samples">{all?.slice(0, mostSeries).map(s => <List key={keyOf(s.metric)} {...s} />)}</div>
  </>
}

function List({ metric, values = [], histograms = [] }: Series): JSX.Element {
  const all = [...values, ...histograms.map(([t, h]) => [t, `count ${h.count}, sum ${h.sum}`] as const)].sort((a, b) => b[0] - a[0])
  return <table>
    <caption><Name labels={metric} differ={Object.keys(metric)} />{all.length > mostSamples && <i> the newest {mostSamples} of {plural(all.length, 'sample')}</i>}</caption>
    <tbody>{all.slice(0, mostSamples).map(([t, v]) => <tr key={t}><th scope="row">{shifted(t).toISOString().slice(0, 23).replace('T', ' ')}</th><td>{v}</td></tr>)}</tbody>
  </table>
}
