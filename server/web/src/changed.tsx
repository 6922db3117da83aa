import { useEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base } from './address'
import { matcher } from './matchers'
import { gapsIn, short } from './format'
import { keyOf, type Labels } from './result'
import { errorMessage } from './server'
import { useSession } from './session'
import type { Span } from './span'
import { unitOfSeries } from './suggest'
import { Name } from './tables'
import { linkTo, type View } from './view'

/** As /api/v1/changes answers. */
interface Change { metric: Labels, before: number, during: number, rate: boolean, series: number }

/** Omits the series of SLOs. They repeat one change for each window, and would displace its causes. */
const measured = '{__name__!="",__name__!~"slo:.*"}'

function queryOf({ metric, rate }: Change): string {
  const selector = `{${Object.entries(metric).map(([n, v]) => matcher(n, '=', v)).join(',')}}`
  return rate ? `rate(${selector}[5m])` : selector
}

/** Lists the metrics that deviated in the time range, largest deviation first. Each can be added to the graph. */
export function Changed({ view, span }: { view: View, span: Span & { end: number } }): JSX.Element {
  const { server } = useSession()
  const [found, set] = useState<Change[] | null>(null)
  const [error, fail] = useState('')
  useEffect(() => {
    const abort = new AbortController()
    set(null)
    fail('')
    server.ask('changes', { start: String(span.end - span.range), end: String(span.end), 'match[]': measured }, abort.signal).then(answer => set((answer as { changes: Change[] }).changes), (e: unknown) => {
      if (!abort.signal.aborted) fail(errorMessage(e))
    })
    return () => abort.abort()
  }, [span.end, span.range])
  if (error !== '') return <p class="error" role="alert">{error}</p>
  if (!found) return <p class="note">Comparing all series with the preceding period…</p>
  if (found.length === 0) return <p class="note">No metrics changed significantly in this time range.</p>
  return <table class="events">
    <caption>Metrics that changed compared with the preceding period</caption>
    <thead><tr><th scope="col">Metric</th><th scope="col" class="number">Before</th><th scope="col" class="number">During</th></tr></thead>
    <tbody>{found.map(c => {
      const unit = unitOfSeries(c.metric, '')
      const text = (v: number): string => short(v, c.rate && unit === 'bytes' ? 'bytes/s' : c.rate ? '' : unit, undefined, gapsIn([c.before, c.during])(v)) + (c.rate && unit !== 'bytes' ? '/s' : '')
      return <tr key={keyOf(c.metric)}>
        <th scope="row"><a title="Add to the graph" href={base + linkTo({ ...view, queries: [...view.queries.filter(q => q !== ''), queryOf(c)] })}><Name labels={c.metric} differ={Object.keys(c.metric)} /></a>{c.series > 1 && <span class="note"> and {c.series - 1} more</span>}</th>
        <td>{text(c.before)}</td><td>{text(c.during)}</td>
      </tr>
    })}</tbody>
  </table>
}
