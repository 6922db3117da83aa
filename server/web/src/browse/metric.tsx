import { useEffect, useMemo, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, go } from '../address'
import { Colours } from '../colours'
import { matcher } from '../matchers'
import { plural } from '../format'
import { Graph } from '../graph'
import { Queries } from '../queries'
import { number, type Labels } from '../result'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { linkTo, parseView } from '../view'
import { eachSeries, glance, ignoreUsage, type Found } from './queries'

interface Label { name: string, values: number, top: [string, number][] }

const maxValues = 8
const maxLabels = 30

const explore = (query: string): string => base + linkTo({ ...parseView(new URLSearchParams()), queries: [query], range: 3600 })

/** Shows the help text, graph and labels of one metric. */
export function Metric({ name }: { name: string }): JSX.Element {
  const { server } = useSession()
  const selector = `{${matcher('__name__', '=', name)},${ignoreUsage}}`
  const [about, setAbout] = useState<Found | null>(null)
  const [labels, set] = useState<Label[]>([])
  const [total, count] = useState<number | null>(null)
  const [error, fail] = useState('')
  useEffect(() => {
    const abort = new AbortController()
    const vector = async (query: string): Promise<[Labels, number][]> => {
      const found = await server.ask('query', { query }, abort.signal) as { result: { metric: Labels, value: [number, string] }[] }
      return found.result.map(r => [r.metric, number(r.value[1])])
    }
    const load = async (): Promise<void> => {
      const known = await server.search('metric_names', { include_metadata: 'true', limit: '20', 'search[]': name }, abort.signal)
      setAbout((known.results as Found[]).find(f => f.name === name) ?? { name })
      count((await vector(`count(${selector})`))[0]?.[1] ?? 0)
      const names = (await server.ask('labels', { 'match[]': selector }, abort.signal) as string[]).filter(n => n !== '__name__').slice(0, maxLabels)
      set(await Promise.all(names.map(async label => {
        const by = `count by (${JSON.stringify(label)}) (${selector})`
        const [[values], top] = await Promise.all([vector(`count(${by})`), vector(`topk(${maxValues}, ${by})`)])
        return { name: label, values: values?.[1] ?? 0, top: top.map(([l, n]): [string, number] => [l[label] ?? '', n]) }
      })))
    }
    load().catch((e: unknown) => {
      if (!abort.signal.aborted) fail(errorMessage(e))
    })
    return () => abort.abort()
  }, [name])

  const metric = about ?? { name }
  return <article class="metric">
    <h1>{name}</h1>
    {about && (about.type ?? about.help) && <p>{about.type && <span class="note">{about.type} </span>}{about.help}</p>}
    {error !== '' && <p class="error" role="alert">{error}</p>}
    {about && <><code class="note">{glance(about)}</code><Glance query={glance(about, undefined, ignoreUsage)} link={glance(about)} /></>}
    <p><a href={explore(glance(metric))}>Open in Explore</a> · <a href={explore(eachSeries(metric))}>Graph all series</a>{total !== null && <span class="note"> {plural(total, 'active series', 'active series')}</span>}</p>
    {labels.length > 0 && <table>
      <thead><tr><th scope="col">Label</th><th scope="col" class="number">Values</th><th scope="col">Top values by series count</th></tr></thead>
      <tbody>{labels.sort((a, b) => b.values - a.values).map(l => <tr key={l.name}>
        <th scope="row"><a title={`Graph by ${l.name}`} href={explore(glance(metric, l.name))}>{l.name}</a></th><td>{l.values.toLocaleString('en')}</td>
        <td class="top">{l.top.map(([value, n]) => <a key={value} title={plural(n, 'series', 'series')} href={explore(eachSeries(metric, matcher(l.name, '=', value)))}>{value === '' ? '(none)' : value} <i>{n.toLocaleString('en')}</i></a>)}{l.values > l.top.length && ' …'}</td>
      </tr>)}</tbody>
    </table>}
  </article>
}

/** The metric's live graph. Zooming opens the query link in Explore. */
function Glance({ query, link }: { query: string, link: string }): JSX.Element {
  const session = useSession()
  const [, redraw] = useState(0)
  const { queries, colours } = useMemo(() => ({ queries: new Queries(session, () => redraw(n => n + 1)), colours: new Colours() }), [])
  useEffect(() => () => queries.close(), [])
  useEffect(() => queries.show([query], { range: 3600, end: null }), [query])
  const { frame } = queries
  const nothing = (): void => undefined
  return <Graph frame={frame} rows={frame.rows} slots={colours.assign(frame.rows)} old={queries.old} back={nothing} point={nothing}
    zoom={(start, end) => go(linkTo({ ...parseView(new URLSearchParams()), queries: [link], range: Math.round(end - start), end: Math.round(end) }))} />
}
