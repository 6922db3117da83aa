import type { JSX } from 'preact'
import { plural, shifted } from './format'
import { PollStatus, useInstantQuery, type InstantQuery } from './polled'
import { parser } from './promql'
import { keyOf, type Labels } from './result'
import { truncationWarning } from './server'
import { Name } from './tables'

/** Reports whether a query gives a range vector, such as up[5m], which has no value at a step. */
export function isRange(query: string): boolean {
  let node = parser.parse(query).topNode.getChild('Expr')
  while (node && ['ParenExpr', 'OffsetExpr', 'StepInvariantExpr'].includes(node.name)) node = node.getChild('Expr')
  return node?.name === 'MatrixSelector' || node?.name === 'SubqueryExpr'
}

interface Series { metric: Labels, values?: [number, string][], histograms?: [number, { count: string, sum: string }][] }

const maxSeries = 20
const maxSamples = 100 // per series

/** Lists the raw samples of a range vector with exact timestamps and values. If end is null, the list follows the current time. */
export function Samples(request: InstantQuery): JSX.Element {
  const polled = useInstantQuery<{ result: Series[] }>(request, maxSeries + 1)
  const all = polled.data?.result
  const warnings = polled.warnings.filter(w => w !== truncationWarning) // the note below replaces it
  return <>
    <PollStatus on={{ ...polled, warnings }} />
    {all && <p class="note">
      {all.length === 0 ? 'No samples in this time range.' : `Showing raw samples${all.length > maxSeries ? ` of the first ${maxSeries} series` : ''}.`} To graph a range vector, wrap it in a function such as <code>rate</code>.
    </p>}
    <div class="samples">{all?.slice(0, maxSeries).map(s => <List key={keyOf(s.metric)} {...s} />)}</div>
  </>
}

function List({ metric, values = [], histograms = [] }: Series): JSX.Element {
  const all = [...values, ...histograms.map(([t, h]) => [t, `count ${h.count}, sum ${h.sum}`] as const)].sort((a, b) => b[0] - a[0])
  return <table>
    <caption><Name labels={metric} differ={Object.keys(metric)} />{all.length > maxSamples && <i> latest {maxSamples} of {plural(all.length, 'sample')}</i>}</caption>
    <tbody>{all.slice(0, maxSamples).map(([t, v]) => <tr key={t}><th scope="row">{shifted(t).toISOString().slice(0, 23).replace('T', ' ')}</th><td>{v}</td></tr>)}</tbody>
  </table>
}
