import { useEffect, useMemo, useState } from 'preact/hooks'
import type { ComponentChildren, JSX } from 'preact'
import { base, go, unzoom } from '../address'
import { Age } from '../age'
import { Colours } from '../colours'
import { duration, plural, short } from '../format'
import { Graph } from '../graph'
import { graphOf } from '../parts'
import { shownOf } from '../picked'
import { PollStatus, useLoaded } from '../polled'
import { Queries } from '../queries'
import type { Server } from '../server'
import { useSession } from '../session'
import { useSettled } from '../settled'
import { stepOf, zoomed, type Span } from '../span'
import { Legend } from '../tables'
import { DropAction, noPreview, type Drop } from './drops'
import { useFirstResult } from './firstresult'
import { countBy, Growth, oneOf, plainSelector, selectorOf, type Count, type Filter, type Size, type Sizes } from './growth'
import { browseLink, spanLink } from './link'

/** A position in the drill-down. With a label it lists that label's values; with a metric, its labels; otherwise, metrics. */
interface Scope { filters: Filter[], label: string }
type Level = 'Metric' | 'Label' | 'Value'
type Link = (scope: Scope) => string

const metricOf = (filters: Filter[]): string => filters.find(f => f[0] === '__name__')?.[1] ?? ''
const levelOf = ({ filters, label }: Scope): Level => label !== '' ? 'Value' : filters.some(f => f[0] === '__name__') ? 'Label' : 'Metric'
const splitPair = (pair: string): Filter => {
  const [name = '', value = ''] = pair.split(/=(.*)/s)
  return [name, value]
}
const hasWords = (search: string) => ({ name }: { name: string }): boolean => search.toLowerCase().split(/\s+/).every(word => name.toLowerCase().includes(word))
const growth = (c: Count): number => c.now - c.then
const maxLines = 5
const refresh = 60_000 // ms

interface Loaded { counts: Count[], sizes: Sizes | null }

async function load(server: Server, scope: Scope, search: string, span: Span, signal: AbortSignal): Promise<Loaded> {
  const { filters, label } = scope
  const counter = new Growth(server, span, signal)
  if (label !== '') return { counts: await counter.values(filters, label, search), sizes: null }
  if (levelOf(scope) === 'Label') return { counts: await counter.labels(filters, hasWords(search)), sizes: null }

  const [counts, sizes] = await Promise.all([counter.values(filters, '__name__', search), counter.sizes(filters)])
  return { counts, sizes }
}

/** Shows series counts and their growth, with a drill-down from metric to label to value. */
export function Cardinality({ params, span, drops }: { params: URLSearchParams, span: Span, drops: Drop[] }): JSX.Element {
  const scope = { filters: params.getAll('filter').map(splitPair), label: params.get('label') ?? '' }
  const link: Link = ({ filters, label }) => {
    const next = new URLSearchParams(params)
    next.delete('filter')
    for (const f of filters) next.append('filter', f.join('='))
    return base + browseLink(next, { label, q: '', ...noPreview })
  }
  const { filters, label } = scope
  return <>
    {(filters.length > 0 || label !== '') && <nav class="breadcrumbs" aria-label="Drill-down">
      <a href={link({ filters: [], label: '' })}>All metrics</a>
      {filters.map(([n, v], i) => <a key={i} href={link({ filters: filters.slice(0, i + 1), label: '' })}>{n === '__name__' ? v : `${n}=${JSON.stringify(v)}`}</a>)}
      {label !== '' && <b>{label}</b>}
      {label !== '' && <span class="aside"><DropAction target={{ metric: metricOf(filters), label }} drops={drops} params={params} /></span>}
      {filters.length > 0 && <a class="aside" href={graphOf(plainSelector(filters))}>Open in Explore</a>}
    </nav>}
    <Breakdown key={JSON.stringify(scope)} scope={scope} params={params} span={span} link={link} drops={drops} />
  </>
}

function Breakdown({ scope, params, span, link, drops }: { scope: Scope, params: URLSearchParams, span: Span, link: Link, drops: Drop[] }): JSX.Element {
  const { server } = useSession()
  const typed = params.get('q') ?? ''
  const search = useSettled(typed)
  const polled = useLoaded(signal => load(server, scope, search, span, signal), [search, span.range, span.end], span.end === null ? refresh : 0)
  const { data: loaded, loading } = polled

  const { filters, label } = scope
  const level = levelOf(scope)
  const bySize = params.get('sort') === 'count'
  const counts = (loaded?.counts ?? []).toSorted((a, b) => (bySize ? 0 : b.added - a.added) || b.now - a.now || (a.name < b.name ? -1 : 1))
  const by = label || '__name__'
  const next = (name: string): Scope => level === 'Label' ? { filters, label: name } : { filters: [...filters, [by, name]], label: '' }
  useFirstResult(counts[0] && link(next(counts[0].name)).slice(base.length), !loading && search === typed)

  if (loading && polled.error !== '') return <p class="error" role="alert">{polled.error} Use the search box or a shorter time range to narrow the selection.</p>
  if (!loaded) return <p class="note">Loading…</p>

  const query = level === 'Label' ? `count(${selectorOf(filters)})` : countBy(by, selectorOf(filters, oneOf(by, counts.slice(0, maxLines).map(c => c.name))))
  const sorter = (text: string, active: boolean, sort: string): JSX.Element => <th scope="col" class="number" aria-sort={active ? 'descending' : 'none'}>
    <button onClick={() => go(browseLink(params, { sort }))}>{text}{active && ' ↓'}</button>
  </th>
  return <>
    {counts.length > 0 && <>
      <h2>Active series <i>{level !== 'Label' && counts.length > maxLines && `for the first ${maxLines} rows of the table. `}Drag across a jump to compare before and after.</i></h2>
      <SeriesCount query={query} span={span} params={params} />
    </>}
    <PollStatus on={polled} />
    <div class={loading ? 'sizes old' : 'sizes'}>
      {counts.length === 0
        ? <p class="note">{search.trim() === '' ? 'No series in this time range.' : `No ${level.toLowerCase()} matches “${search}”.`}</p>
        : <table class="growth">
            <caption>{{ Metric: 'The largest and fastest-growing metrics. Added includes series that have ended since. Select one to see its labels.', Label: 'A label that gained values is the likely cause of a jump. Select a label such as job or service to see where the series come from.', Value: `The largest and fastest-growing values of ${label}. Select one to see where it is used.` }[level]}</caption>
            <thead><tr><th scope="col">{level}</th>{sorter(level === 'Label' ? 'Values' : 'Series', bySize, 'count')}<th scope="col" class="number">Change</th>{sorter(`Added in ${duration(span.range)}`, !bySize, '')}{level !== 'Value' && <td />}</tr></thead>
            <tbody>{counts.map(c => <tr key={c.name}>
              <th scope="row"><a href={link(next(c.name))}>{c.name}</a></th><td>{c.now.toLocaleString('en')}</td><td><Change count={c} /></td><td>{c.added.toLocaleString('en')}</td>
              {level !== 'Value' && <td><DropAction target={level === 'Label' ? { metric: metricOf(filters), label: c.name } : { metric: c.name }} drops={drops} params={params} /></td>}
            </tr>)}</tbody>
          </table>}
      {loaded.sizes && <TopLabels sizes={loaded.sizes} search={search} filters={filters} link={link} />}
    </div>
  </>
}

function Change({ count }: { count: Count }): JSX.Element {
  const by = growth(count)
  if (by === 0) return <i>no change</i>
  return <>{by > 0 ? '+' : '−'}{Math.abs(by).toLocaleString('en')} <i>({count.then === 0 ? 'new' : `from ${count.then.toLocaleString('en')}`})</i></>
}

/** Graphs series counts. Zooming changes the time range that the table compares. */
export function SeriesCount({ query, span, params }: { query: string, span: Span, params: URLSearchParams }): JSX.Element {
  const session = useSession()
  const [, redraw] = useState(0)
  const [picked, choose] = useState('')
  const [pointed, point] = useState<number | null>(null)
  const { queries, colours } = useMemo(() => ({ queries: new Queries(session, () => redraw(n => n + 1)), colours: new Colours() }), [])
  useEffect(() => () => queries.close(), [])
  useEffect(() => queries.show([query], span, stepOf(span, 150)), [query, span.range, span.end])
  const frame = useMemo(() => ({ ...queries.frame, rows: queries.frame.rows.map(r => ({ ...r, unit: 'integer' })) }), [queries.frame])
  const slots = useMemo(() => colours.assign(frame.rows), [frame])
  const rows = useMemo(() => shownOf(frame.rows, picked), [frame, picked])
  const error = queries.panes[0]?.error ?? ''
  return <div class="series-count">
    {error !== '' && <p class="error" role="alert">{error}</p>}
    <Graph frame={frame} rows={rows} slots={slots} old={queries.old} back={unzoom} point={i => point(i)} zoom={(start, end) => go(spanLink(params, zoomed(span, frame.end, start, end)), 'zoom')} />
    {span.end === null && <Age of={queries} />}
    {frame.rows.length > 1 && <Legend frame={frame} queries={[query]} slots={slots} picked={picked} pointed={pointed} before="" choose={choose} />}
  </div>
}

function TopLabels({ sizes, search, filters, link }: { sizes: Sizes, search: string, filters: Filter[], link: Link }): JSX.Element {
  const all = sizes.headStats.numSeries
  const rows = (list: Size[], scope: (name: string) => Scope, text: (n: number) => string): JSX.Element[] =>
    list.filter(s => !s.name.startsWith('__name__')).filter(hasWords(search)).slice(0, 10).map(s => <tr key={s.name}><th scope="row"><a href={link(scope(s.name))}>{s.name}</a></th><td>{text(s.value)}</td></tr>)
  const values = (label: string): Scope => ({ filters, label })
  return <div class="top-labels">
    <p class="note">{plural(all, 'series', 'series')} with {plural(sizes.headStats.numLabelPairs, 'label-value pair')} in the time range.</p>
    <Top title="Top labels by value count" column="Values">{rows(sizes.labelValueCountByLabelName, values, n => n.toLocaleString('en'))}</Top>
    <Top title="Top label-value pairs by series count" column="Series">
      {rows(sizes.seriesCountByLabelValuePair, pair => ({ filters: [...filters, splitPair(pair)], label: '' }), n => `${n.toLocaleString('en')} (${short(n / all, 'ratio')})`)}
    </Top>
    <Top title="Top labels by memory usage" column="Size">{rows(sizes.memoryInBytesByLabelName, values, n => short(n, 'bytes'))}</Top>
  </div>
}

function Top({ title, column, children }: { title: string, column: string, children: ComponentChildren[] }): JSX.Element | null {
  return children.length === 0 ? null : <table><thead><tr><th scope="col">{title}</th><th scope="col" class="number">{column}</th></tr></thead><tbody>{children}</tbody></table>
}
