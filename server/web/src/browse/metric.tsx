import { useEffect, useMemo, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, go } from '../address'
import { Age } from '../age'
import type { Coverage } from '../alerts/coveragetext'
import { serverNow } from '../clock'
import { Colours } from '../colours'
import { matcher } from '../matchers'
import { plural, time } from '../format'
import { Graph } from '../graph'
import { ago } from '../parts'
import { PollStatus, useLoaded } from '../polled'
import { Queries } from '../queries'
import { number, type Labels } from '../result'
import type { Server } from '../server'
import { useSession } from '../session'
import type { Span } from '../span'
import { linkTo, parseView } from '../view'
import { eachSeries, glance, ignoreUsage, withType, type Found } from './queries'

interface Label { name: string, values: number, top: [string, number][] }

interface Description {
  found: Found // as its metadata describes it
  metric: Found // see withType
  active: number // series
  last: number | null // time of the last sample, if no series is active
}

const maxValues = 8
const maxLabels = 30
const refresh = 60_000 // ms
const maxHistory = '2y' // the limit of query_coverage
const minute = 60 // seconds; the precision of the last sample's time

const selectorOf = (name: string): string => `{${matcher('__name__', '=', name)},${ignoreUsage}}`

/** Returns the hour to graph: the last one in which the metric has samples. */
const spanOf = (last: number | null): Span => ({ range: 3600, end: last === null ? null : Math.ceil(last) + minute })

const exploreLink = (query: string, span: Span): string => linkTo({ ...parseView(new URLSearchParams()), queries: [query], ...span })

async function vector(server: Server, query: string, end: number | null, signal: AbortSignal): Promise<[Labels, number][]> {
  const found = await server.ask('query', { query, ...end !== null && { time: String(end) } }, signal) as { result: { metric: Labels, value: [number, string] }[] }
  return found.result.map(r => [r.metric, number(r.value[1])])
}

async function describe(server: Server, name: string, signal: AbortSignal): Promise<Description> {
  const selector = selectorOf(name)
  const [known, [count]] = await Promise.all([
    server.search('metric_names', { include_metadata: 'true', 'match[]': selector }, signal),
    vector(server, `count(${selector})`, null, signal),
  ])
  const found = (known.results as Found[])[0] ?? { name }

  const coverage = count ? null : await server.ask('query_coverage', { query: selector, window: maxHistory }, signal) as Coverage
  const last = coverage?.selectors[0]?.last ?? null
  return { found, metric: await withType(server, found, spanOf(last).end ?? serverNow(), signal), active: count?.[1] ?? 0, last }
}

/** Counts the series per label value: the active ones or, for a metric that has ended, those of its last minutes. */
async function loadLabels(server: Server, name: string, { range, end }: Span, signal: AbortSignal): Promise<Label[]> {
  const selector = selectorOf(name)
  const series = end === null ? selector : `last_over_time(${selector}[5m])`
  const until = end ?? Math.ceil(serverNow())
  const names = await server.ask('labels', { 'match[]': selector, start: String(until - range), end: String(until) }, signal) as string[]

  const labels = await Promise.all(names.filter(n => n !== '__name__').slice(0, maxLabels).map(async label => {
    const by = `count by (${JSON.stringify(label)}) (${series})`
    const [[values], top] = await Promise.all([vector(server, `count(${by})`, end, signal), vector(server, `topk(${maxValues}, ${by})`, end, signal)])
    return { name: label, values: values?.[1] ?? 0, top: top.map(([l, n]): [string, number] => [l[label] ?? '', n]) }
  }))
  return labels.sort((a, b) => b.values - a.values)
}

/** Shows the help text, graph and labels of one metric. */
export function Metric({ name }: { name: string }): JSX.Element {
  const { server } = useSession()
  const description = useLoaded(signal => describe(server, name, signal), [name], refresh)
  return <article class="metric">
    <h1>{name}</h1>
    <PollStatus on={description} />
    {description.data && <Details of={description.data} />}
  </article>
}

function Details({ of: { found, metric, active, last } }: { of: Description }): JSX.Element {
  const { server } = useSession()
  const span = spanOf(last)
  const labels = useLoaded(signal => loadLabels(server, metric.name, span, signal), [span.end], span.end === null ? refresh : 0)
  const explore = (query: string): string => base + exploreLink(query, span)

  return <>
    {(found.type ?? found.help) && <p>{found.type && <span class="note">{found.type} </span>}{found.help}</p>}
    {last !== null && <p class="warning">The last sample is from about {time(last)} ({ago(last)} ago). The graph and the labels are from that time.</p>}
    <code class="note">{glance(metric)}</code>
    <Glance query={glance(metric, undefined, ignoreUsage)} link={glance(metric)} span={span} />
    <p><a href={explore(glance(metric))}>Open in Explore</a> · <a href={explore(eachSeries(metric))}>Graph all series</a><span class="note"> {plural(active, 'active series', 'active series')}</span></p>
    <PollStatus on={labels} />
    {labels.data && labels.data.length > 0 && <table>
      <thead><tr><th scope="col">Label</th><th scope="col" class="number">Values</th><th scope="col">Top values by series count</th></tr></thead>
      <tbody>{labels.data.map(l => <tr key={l.name}>
        <th scope="row"><a title={`Graph by ${l.name}`} href={explore(glance(metric, l.name))}>{l.name}</a></th><td>{l.values.toLocaleString('en')}</td>
        <td class="top">{l.top.map(([value, n]) => <a key={value} title={plural(n, 'series', 'series')} href={explore(eachSeries(metric, matcher(l.name, '=', value)))}>{value === '' ? '(none)' : value} <i>{n.toLocaleString('en')}</i></a>)}{l.values > l.top.length && ' …'}</td>
      </tr>)}</tbody>
    </table>}
  </>
}

/** The metric's graph. Zooming opens the query link in Explore. */
function Glance({ query, link, span }: { query: string, link: string, span: Span }): JSX.Element {
  const session = useSession()
  const [, redraw] = useState(0)
  const { queries, colours } = useMemo(() => ({ queries: new Queries(session, () => redraw(n => n + 1)), colours: new Colours() }), [])
  useEffect(() => () => queries.close(), [])
  useEffect(() => queries.show([query], span), [query, span.end])

  const { frame } = queries
  const error = queries.panes[0]?.error ?? ''
  const nothing = (): void => undefined
  return <>
    {error !== '' && <p class="error" role="alert">{error}</p>}
    <Graph frame={frame} rows={frame.rows} slots={colours.assign(frame.rows)} old={queries.old} back={nothing} point={nothing}
      zoom={(start, end) => go(exploreLink(link, { range: Math.round(end - start), end: Math.round(end) }))} />
    {span.end === null && <Age of={queries} />}
  </>
}
