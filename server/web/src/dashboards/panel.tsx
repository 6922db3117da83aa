import { useContext, useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { ActionStatus, useAction } from '../action'
import { base, go, useAddress } from '../address'
import { Age } from '../age'
import { downloadCSV, timeTable, type Cell } from '../csv'
import { plural, time } from '../format'
import { Heatmap } from '../heatmap'
import { envelope, limit, rankings, type Ranking } from '../limit'
import { emptyNotice, warningsOf, type Pane, type Queries } from '../queries'
import type { Frame } from '../result'
import { useSession } from '../session'
import { useSharedURL } from '../sharelink'
import { putSpan, type Span } from '../span'
import { unitOfBuckets } from '../suggest'
import { Values } from '../tables'
import { linkTo, parseView } from '../view'
import { tableOf } from './columns'
import { Lines } from './lines'
import { Links } from './links'
import { linesOf, samplingNotices, shown, showsOnlyLast } from './looks'
import { Markdown } from './markdown'
import { Menu } from './menu'
import { arrange, duplicate } from './drafts'
import { focusInvalidField } from './fields'
import { Grips } from './grips'
import { nameOf, type Panel, type Row, type Variable } from './model'
import { Bars, Gauges, Numbers } from './numbers'
import { inQueryOrder } from './order'
import { PanelForm } from './panelform'
import { lineHeight, type Place } from './place'
import { useRegexes } from './replacer'
import { isInstant, useResults } from './results'
import type { Board } from './scrape'
import { putSelection, SelectionOf } from './selection'
import { TablePanel } from './tablepanel'
import { Timeline } from './timeline'
import { queryOf, interpolate, markdownWith, type Scope } from './variables'

interface Props {
  panel: Panel
  place: Place
  board: Board
  id: string // in the address
  table: boolean // the values are shown in the place of the picture
  full: boolean // it is the only one
  zoom: (start: number, end: number) => void
  back: () => void
  link: (change: { full?: boolean, table?: boolean }) => string // the address of this panel otherwise shown
  reportNewest: (newest: number) => void
  edit?: (f: (r: Row, at: number) => void) => void // changes the panel's row, while the dashboard is edited
  variables?: Variable[]
}

const minWidthForSideLegend = 500 // pixels

const away = 1000 // ms off the screen until a panel asks no more: a page may have 100 live queries

/** Whether an element is on the screen, or close to it. */
function useNear(): [{ current: HTMLElement | null }, boolean] {
  const place = useRef<HTMLElement>(null)
  const [near, set] = useState(false)
  useEffect(() => {
    if (!place.current) return undefined
    let timer = 0
    const seen = new IntersectionObserver(all => {
      clearTimeout(timer)
      if (all.at(-1)?.isIntersecting) set(true)
      else timer = setTimeout(() => set(false), away)
    }, { rootMargin: '200px' })
    seen.observe(place.current)
    return () => {
      clearTimeout(timer)
      seen.disconnect()
    }
  }, [])
  return [place, near]
}

/** A panel in its place on the grid. */
export function PanelView(props: Props): JSX.Element {
  const { panel, place, board, id, table, full, link, edit } = props
  const [section, near] = useNear()
  const active = near || full // The editor shows errors even if the panel is off the screen.
  const width = innerWidth < 640 ? innerWidth : innerWidth * place.width / 24
  const pixels = Math.floor(width / 100) * 100
  const { queries, scope, span } = useResults(panel, board, pixels, active)
  const { panel: displayed, errors } = useRegexes(panel)
  const title = interpolate(panel.title ?? '', scope)
  const name = title === '' ? 'Panel' : title
  // Explore computes this variable too, so an alert that is created there does not depend on the time range. Its value
  // is required for a minimum interval, and for parsing the query to add filters.
  const requiresValue = (): boolean => board.interval > 0 || panel.minStep !== undefined || (panel.queries ?? []).some(q => q.interval ?? q.intervalVariable) ||
    [...scope.values()].some(v => v.filters && v.values.length > 0)
  const exploreScope = (): Scope => new Map([...scope].filter(([variable]) => variable !== '__rate_interval' || requiresValue()))
  const explore = (): string => linkTo({ ...parseView(new URLSearchParams()), queries: (panel.queries ?? []).filter(q => !q.hidden).map(q => queryOf(q.expr, exploreScope())), ...span, show: panel.type === 'table' || panel.type === 'heatmap' ? panel.type : 'graph' })
  const { newest } = newestOf(queries)
  useEffect(() => props.reportNewest(newest), [newest])
  const exporting = useAction()
  const download = async (): Promise<void> => downloadCSV(name, cellsOf(displayed, await queries.completeFrame(), scope))
  const picture = <section class={`panel kind-${panel.type}`} id={`panel-${id}`} ref={section} aria-label={name}
    style={{ gridColumn: `${place.left + 1} / span ${place.width}`, gridRow: `${place.top + 1} / span ${place.height}` }}>
    <header>
      <h3 title={title}>{title}</h3>
      {(panel.from ?? panel.range) && board.span.end === null && <span class="name">{panel.from ? `Since ${panel.from}` : `Last ${panel.range ?? ''}`}</span>}
      {panel.links && <span class="links"><Links links={panel.links} scope={scope} /></span>}
      <span class="acts">{panel.description && <Menu label={`About ${name}`} text={<i class="about">i</i>} stays>{() => <Markdown {...markdownWith(panel.description ?? '', scope)} />}</Menu>}
      <Menu label={`Menu for ${name}`} text="⋯">{() => <>
        {panel.type !== 'text' && <a href={base + explore()}>Open in Explore</a>}
        {panel.type !== 'text' && panel.type !== 'table' && <a href={base + link({ table: !table })}>{table ? 'Show visualization' : 'Show as table'}</a>}
        {panel.type !== 'text' && <button disabled={queries.frame.rows.length === 0} onClick={() => exporting.run(download)}>Download CSV</button>}
        <a href={base + link({ full: !full })} onClick={e => focusInvalidField() !== null && e.preventDefault()}>{full ? 'Back to all panels' : 'View full width'}</a>
        <Copy address={link({ full: true })} span={board.span} />
        {edit && <>
          {!full && <a href={base + link({ full: true })}>Edit</a>}
          <button onClick={() => edit(duplicate)}>Duplicate</button>
          <button class="danger" onClick={() => {
            edit((r, at) => r.panels?.splice(at, 1))
            if (full) go(link({ full: false }), 'replace') // the next panel has taken its ID
          }}>Delete panel</button>
        </>}
      </>}</Menu></span>
    </header>
    {exporting.running !== null && <p class="note" role="status">Preparing the CSV file…</p>}
    <ActionStatus of={exporting} />
    {errors.map(e => <p key={e} class="error" role="alert">{e}</p>)}
    {panel.type === 'text' ? <Markdown {...markdownWith(panel.text ?? '', scope)} /> : active && <Body {...props} panel={displayed} queries={queries} scope={scope} name={name} width={width} />}
    {edit && !full && <Grips name={name} arrange={by => edit((r, at) => arrange(r, at, by))} />}
  </section>
  if (!edit || !full) return picture
  return <>{picture}<PanelForm panel={panel} variables={props.variables ?? []} errors={queries.panes.map(p => p.error)} change={f => edit((r, at) => r.panels?.[at] && f(r.panels[at]))} /></>
}

/** Returns all of a panel's data, including the series that it does not draw. */
function cellsOf(panel: Panel, frame: Frame, scope: Scope): Cell[][] {
  const queryNames = (panel.queries ?? []).map(nameOf)
  if (panel.type !== 'table') return timeTable(frame.times, linesOf(panel, frame, scope).map(l => ({ ...l, source: queryNames[l.query] ?? '' })))

  const { columns, lines } = tableOf(panel, inQueryOrder(panel, frame.rows))
  return [columns.map(c => c.name), ...lines.map(l => columns.map(c => l.cells.get(c.key) ?? null))]
}

const newestOf = (queries: Queries): { newest: number } => ({ newest: Math.max(0, ...queries.panes.map(p => Math.max(p.result.newest, p.result.latest ?? 0))) })

/** Copies the link to a panel, with the current time range and variables. */
function Copy({ address, span }: { address: string, span: Span }): JSX.Element {
  const target = useSharedURL(address)
  putSpan(target.searchParams, span)
  putSelection(target.searchParams, useContext(SelectionOf))
  const url = target.href

  const [state, set] = useState('Copy link')
  if (!isSecureContext) return <a href={url}>Link to this panel</a> // the clipboard API requires HTTPS
  return <button onClick={e => {
    e.stopPropagation()
    navigator.clipboard.writeText(url).then(() => set('Copied'), () => set('Copy failed: clipboard access denied'))
  }}>{state}</button>
}

/** The number of series per query that a panel shows, for the types that show more than 100. */
const seriesLimits: Partial<Record<Panel['type'], number>> = { bar: 1000, table: Infinity, heatmap: Infinity }

/** The content of a panel: its visualization, its values, or the reason why there is no data. */
function Body({ panel, id, board, table, zoom, back, queries, scope, name, place, width }: Props & { queries: Queries, scope: Scope, name: string, width: number }): JSX.Element {
  const { frame, old, panes } = queries
  const address = useAddress().searchParams
  const ranking = rankings.find(r => r === address.get(`rank-${id}`)) ?? 'highest'
  const all = useMemo(() => linesOf(panel, frame, scope), [panel, frame, scope])
  const { lines, drawn } = useMemo(() => {
    const { top, rest } = limit(all, seriesLimits[panel.type] ?? 100, ranking)
    return { drawn: top.length, lines: panel.type !== 'graph' ? inQueryOrder(panel, top) : rest.length === 0 ? top : [...rest.flatMap(group => envelope(group, frame.excess?.[group[0]?.query ?? 0])), ...top] }
  }, [all, ranking])
  const asked = panes.filter(p => p.query.trim() !== '')
  const failed = asked.filter(p => p.error !== '')
  const notes = <Notes failed={failed} />
  if (frame.rows.length === 0 && !asked.some(p => p.result.histograms)) return <div class="nothing" tabIndex={0}>{failed.length > 0 ? notes : <Placeholder panel={panel} panes={asked} />}</div>
  const common = { frame, old, zoom, back, together: 'board' }
  const sampling = samplingNotices(panel, all, frame.step).join(' ')
  const dim = old ? 'body old' : 'body'
  return <>
    {failed.length > 0 && notes}
    <Warnings panes={asked} />
    {board.span.end === null && <Age of={queries} />}
    {(panel.type !== 'heatmap' || table) && <TruncationNotice panes={asked} />}
    {sampling !== '' && <p class="note sampling">{sampling}</p>}
    {drawn < all.length && <RankingNotice drawn={drawn} total={all.length} ranking={ranking} choose={to => go(`dashboards?${new URLSearchParams([...[...address].filter(([key]) => key !== `rank-${id}`), [`rank-${id}`, to]]).toString()}`)} />}
    <StaleNotice lines={lines} end={frame.end} times={frame.times} live={board.span.end === null} />
    {table && panel.type !== 'table' ? <Values frame={frame} rows={lines} queries={(panel.queries ?? []).map(q => q.legend ?? name)} old={old} />
    : panel.type === 'graph' ? <Lines {...common} id={id} panel={panel} lines={lines} scope={scope} narrow={width < minWidthForSideLegend} />
    : panel.type === 'heatmap' ? <div class="plot"><Heatmap {...common} unit={panel.unit ?? unitOfBuckets(panel.queries?.[0]?.expr ?? '')} point={() => undefined} /></div>
    : <div class={dim}>
      {panel.type === 'number' ? <Numbers panel={panel} lines={lines} />
      : panel.type === 'gauge' ? <Gauges panel={panel} lines={lines} width={width} height={place.height * lineHeight} />
      : panel.type === 'timeline' ? <Timeline frame={frame} lines={lines} zoom={zoom} />
      : panel.type === 'bar' ? <Bars panel={panel} lines={lines} />
      : <TablePanel panel={panel} frame={frame} scope={scope} />}
    </div>}
  </>
}

/** What went wrong, in the server's words. */
function Notes({ failed }: { failed: Pane[] }): JSX.Element {
  return <>{failed.map((p, i) => <p key={i} class="error" role="alert" title={p.query}>{p.error}</p>)}</>
}

/** States how many series a panel shows, and lets the user choose which. */
function RankingNotice({ drawn, total, ranking, choose }: { drawn: number, total: number, ranking: Ranking, choose: (ranking: string) => void }): JSX.Element {
  return <p class="note ranking">Showing {drawn.toLocaleString('en')} of {plural(total, 'series', 'series')}: <select aria-label="Series to show" value={ranking} onChange={e => choose(e.currentTarget.value)}>
    {rankings.map(r => <option key={r} value={r}>{r}</option>)}
  </select></p>
}

/** Warns that a query returned more series than the browser keeps. Heatmaps and the summaries of other series still include them. */
function TruncationNotice({ panes }: { panes: Pane[] }): JSX.Element | null {
  let [kept, all] = [0, 0]
  for (const { result } of panes) {
    const total = result.total()
    kept += result.histograms ? total : Math.min(total, result.most)
    all += total
  }
  return kept === all ? null : <p class="note warning">Only the first {kept.toLocaleString('en')} of {plural(all, 'series', 'series')} are listed. Narrow the query to see the others.</p>
}

/** Shows the warnings of a panel's queries. Infos, except the one about estimates, are advice for the author of a query, so only Explore shows them. */
function Warnings({ panes }: { panes: Pane[] }): JSX.Element {
  const warnings = new Set(panes.flatMap(warningsOf).filter(w => !w.startsWith('PromQL info:') || w.startsWith('PromQL info: downsampled data')))
  return <>{[...warnings].map(w => <p key={w} class="note warning">{w}</p>)}</>
}

/** Explains why a panel without errors has no series. */
function Placeholder({ panel, panes }: { panel: Panel, panes: Pane[] }): JSX.Element {
  const { unreachable } = useSession().live
  const ready = panes.some(p => p.ready)
  if (unreachable && !ready) return <p class="note warning">Waiting for the server, which is unreachable.</p>
  if (!ready) return <span class="note">Loading…</span>
  return <><NoData panel={panel} panes={panes} /><Warnings panes={panes} /></>
}

function NoData({ panel, panes }: { panel: Panel, panes: Pane[] }): JSX.Element {
  const notice = isInstant(panel) ? undefined : panes.map(emptyNotice).find(Boolean)
  const sampling = notice && <p class="note sampling">{notice}</p>
  if (panel.mappings?.some(m => m.empty && m.text)) {
    const { text, colour } = shown(null, panel)
    return <><div class="one" title="No data" style={colour ? { color: `var(${colour})` } : {}}><b>{text}</b></div>{!showsOnlyLast(panel) && sampling}</>
  }
  const hint = panes.find(p => p.hint)?.hint
  return <><p class="note">{hint?.text ?? 'No data in this time range.'} {hint?.instead.map(x => x.name).join(', ')}</p>{sampling}</>
}

const staleSteps = 3 // steps without a value before a warning is shown

/** Warns that a live panel has stopped receiving values. */
function StaleNotice({ lines, end, times, live }: { lines: { values: (number | null)[] }[], end: number, times: number[], live: boolean }): JSX.Element | null {
  let last = times.length - 1
  while (last >= 0 && !lines.some(l => (l.values[last] ?? null) !== null)) last--
  const since = times[last]
  if (!live || since === undefined || times.length - 1 - last < staleSteps || end - since < 60) return null
  return <p class="note warning">{`No data since ${time(since)}`}</p>
}

export const countOf = (panels: Panel[]): string => plural(panels.length, 'panel')
