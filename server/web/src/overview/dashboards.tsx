import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { AddressOf, base, unzoom } from '../address'
import { serverNow } from '../clock'
import { BoardPalette } from '../dashboards/lines'
import { addressOf } from '../dashboards/owner'
import { PanelView } from '../dashboards/panel'
import { columns } from '../dashboards/place'
import type { Board } from '../dashboards/scrape'
import { secondsOr } from '../dashboards/variables'
import { plural } from '../format'
import { useOwnMatchers } from '../ownseries'
import { Palette } from '../palette'
import type { Loaded } from '../polled'
import { useSession } from '../session'
import { putSpan, zoomed, type Span } from '../span'
import { maxSeries } from './cost'
import { discover, type Discovery, type Placed, type Preview } from './discovery'
import { useLoadedIn } from './loaded'
import '../dashboards/style.css'

const slowRefresh = 60_000 // ms
const fastRefresh = 10_000 // ms, while a new server waits for its first samples
const statHeight = 3 // lines of the grid
const gaugeHeight = 4
const graphHeight = 7

interface Props {
  span: Span
  zoom: (span: Span) => void
  reportNewest: (newest: number) => void
}

/** Searches for the dashboards that have data, and again whenever the key changes. */
export function useDiscovery(span: Span, key: string): Loaded<Discovery> {
  const { server, team } = useSession()
  const ownFilters = useOwnMatchers()?.map(m => `${m.name}|${m.type}|${m.value}`)
  return useLoadedIn<Discovery>(ownFilters ? {
    load: (period, signal) => discover({ server, team, ownFilters, period, signal }),
    pause: found => found.withData.length === 0 ? fastRefresh : slowRefresh,
  } : null, span, JSON.stringify([key, ownFilters]))
}

/** Lists the dashboards that have data, and shows live panels from the first ones. */
export function Dashboards({ found, error, ...props }: Props & { found: Discovery | null, error: string }): JSX.Element {
  const session = useSession()
  const lacksPanels = found !== null && found.withData.length > 0 && found.previews.length === 0
  return <section aria-label="Dashboards with data">
    <div class="section-head">
      <h2>Dashboards with data</h2>
      <ul class="chips">{found?.withData.map(e => <li key={addressOf(e, session)}><a href={base + addressOf(e, session)} title={e.description}>{e.title}</a></li>)}</ul>
      <a href={`${base}dashboards`}>All dashboards{found && found.unchecked > 0 && ` (${found.unchecked.toLocaleString('en')} not checked)`}</a>
    </div>
    {error !== '' && <p class="error" role="alert">Failed to check the dashboards: {error}</p>}
    {!found && error === '' && <p class="note">Loading…</p>}
    {found?.withData.length === 0 && <p class="note">No dashboard has data {session.scoped && 'in your scope '}in this time range.{session.mayStore && <> <a href={`${base}dashboards?new=dashboard`}>Create a dashboard</a></>}</p>}
    {lacksPanels && <p class="note">Open a dashboard to see its panels. The overview shows only panels that read at most {plural(maxSeries, 'series', 'series')}.</p>}
    {found?.previews.map(preview => <Panels key={addressOf(preview.entry, session)} preview={preview} {...props} />)}
  </section>
}

/** The panels of one dashboard. Their menus and legends open that dashboard. */
function Panels({ preview: latest, span, zoom, reportNewest }: Props & { preview: Preview }): JSX.Element {
  const session = useSession()

  // Each search returns new objects, which would make the panels compute their lines again.
  const preview = useMemo(() => latest, [JSON.stringify([latest, [...latest.scope]])])
  const { entry, scope, interval, stats, graphs } = preview
  const board = useMemo((): Board => ({ span, scope, interval: secondsOr(interval, 0) }), [preview, span.range, span.end, span.from?.time])
  const palette = useMemo(() => new Palette(`dashboard ${entry.id}`), [entry.id])

  const address = new URL(addressOf(entry, session), 'http://page')
  putSpan(address.searchParams, span)
  const linkTo = (id: string, table = false): string =>
    `dashboards?${new URLSearchParams([...address.searchParams, ['panel', id], ...table ? [['table', id]] : []]).toString()}`

  const line = (panels: Placed[], height: number): JSX.Element | false => {
    const width = Math.floor(columns / panels.length)
    return panels.length > 0 && <div class="grid">{panels.map(({ panel, id }, i) =>
      <PanelView key={id} id={id} panel={panel} board={board} place={{ left: i * width, top: 0, width, height }} table={false} full={false}
        link={({ table }) => linkTo(id, table)} reportNewest={reportNewest} zoom={(start, end) => zoom(zoomed(span, serverNow(), start, end))}
        back={unzoom} />)}</div>
  }

  // The panels of a dashboard often show only the default of a variable, such as the first host.
  const selection = [...scope].filter(([, v]) => v.data && !v.all && v.shown.length > 0).map(([name, v]) => `${name}=${v.shown.join(',')}`)
  return <section class="board-preview" aria-label={entry.title}>
    <h3><a href={base + addressOf(entry, session)}>{entry.title}</a> <span class="note">{selection.join(' ')}</span></h3>
    <AddressOf value={address}><BoardPalette value={palette}>
      {line(stats, stats.some(s => s.panel.type === 'gauge') ? gaugeHeight : statHeight)}
      {line(graphs, graphHeight)}
    </BoardPalette></AddressOf>
  </section>
}
