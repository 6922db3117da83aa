import type uPlot from 'uplot'
import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks'
import { Age } from '../age'
import { Colours } from '../colours'
import { full } from '../format'
import { Graph, type Plan, type Pointed } from '../graph'
import { exploreLimit } from '../limit'
import { Palette } from '../palette'
import { alertSeries, shownOf, type Picked } from '../picked'
import { Queries, warningsOf } from '../queries'
import type { Labels } from '../result'
import { useServer } from '../ruleview'
import { useSession } from '../session'
import { stepOf, zoomed, type Span } from '../span'
import { Legend, Nearest, Swatch } from '../tables'
import type { Period } from './periods'
import './style.css'

interface Props {
  queries: string[]
  limits: (number | null)[] // thresholds, which are drawn as dashed lines
  span: Span
  go: (span: Span) => void // called when the user zooms or pans
  series?: Labels // initially, only the series that do not contradict these labels are drawn
  periods?: Period[] // these are shaded
  periodsLabel?: string
  limitsLabel?: string
  shownWarnings?: string[] // the page shows these elsewhere
  names?: string[] // of the queries, if each returns one series; they replace the legend
  hideLegend?: boolean
}

const shadeColor = 'rgba(230, 70, 60, 0.16)' // visible on the backgrounds of both themes

/** Shades periods. They are one path, so that overlapping periods are not darker. */
function shade(u: uPlot, periods: Period[]): void {
  const { ctx, bbox } = u
  ctx.save()
  ctx.beginPath()
  for (const { from, to } of periods) {
    const left = Math.max(bbox.left, u.valToPos(from, 'x', true))
    const right = Math.min(bbox.left + bbox.width, u.valToPos(to, 'x', true))
    if (right >= left) ctx.rect(left, bbox.top, Math.max(right - left, 2 * devicePixelRatio), bbox.height)
  }
  ctx.fillStyle = shadeColor
  ctx.fill()
  ctx.restore()
}

/** The graph of Explore with its tooltip and legend, for queries that a page specifies. Its buttons would submit an enclosing form. */
export function QueryGraph({ queries: texts, limits, span, go, series, periods = [], periodsLabel = 'Firing', limitsLabel = 'Threshold', shownWarnings = [], names, hideLegend = false }: Props): JSX.Element {
  const session = useSession()
  const server = useServer()
  const [, redraw] = useState(0)
  const own: Picked = series ? JSON.stringify(series) : ''
  const [chosen, choose] = useState<Picked | null>(null)
  const picked = chosen ?? own
  const [pointed, setPointed] = useState<{ index: number, at: Pointed | undefined } | null>(null)
  const [beforeZoom, setBeforeZoom] = useState<Span | null>(null)
  const queries = useMemo(() => new Queries(session, () => redraw(n => n + 1), exploreLimit), [])
  const colors = useMemo(() => new Colours(new Palette('explore')), [])
  useEffect(() => () => queries.close(), [])
  useLayoutEffect(() => {
    queries.server = server
    queries.pinned = alertSeries(own)
    queries.show(texts, span, stepOf(span), { extremes: true, statistics: true })
  }, [server, JSON.stringify([texts, span.range, span.end, span.from, own])])

  const { frame, panes } = queries
  const slots = useMemo(() => colors.assign(frame.rows), [frame])
  // A new array makes the graph draw itself again, which new periods require too.
  const rows = useMemo(() => [...shownOf(frame.rows, picked)], [frame, picked, JSON.stringify(periods)])
  const thresholds = [...new Set(limits.filter(value => value !== null))]
  const unit = texts.length === 1 ? frame.rows[0]?.unit : '' // conditions can have different units
  const plan: Plan = { marks: thresholds.map(value => ({ value, colour: '--bad' })), whole: true, together: 'query-graph' }
  const lacksOwn = series !== undefined && frame.rows.length > 0 && !frame.rows.some(r => alertSeries(own)(r.labels))
  const zoom = (start: number, end: number): void => {
    setBeforeZoom(beforeZoom ?? span)
    go(zoomed(span, frame.end, start, end))
  }
  const back = (): void => {
    if (beforeZoom) go(beforeZoom)
    setBeforeZoom(null)
  }
  return <div class="query-graph">
    {panes.map((p, i) => p.error !== '' && <p key={i} class="error" role="alert">{p.error}</p>)}
    {[...new Set(panes.flatMap(warningsOf))].filter(w => !shownWarnings.includes(w)).map(w => <p key={w} class="note warning">{w}</p>)}
    {panes.map((p, i) => p.ready && p.hint && <p key={i} class="note">{p.hint.text}</p>)}
    {frame.rows.length === 0 && panes.some(p => !p.ready && p.error === '') && <p class="note loading">Loading…</p>}
    {lacksOwn && <p class="note warning">No series with these labels has data in this time range. The graph shows the other series.</p>}
    <Graph frame={frame} rows={rows} slots={slots} old={queries.old} zoom={zoom} back={back} plan={plan} onDraw={u => shade(u, periods)}
      point={(index: number | null, at?: Pointed) => setPointed(index === null ? null : { index, at })} />
    {pointed?.at && <Nearest frame={frame} queries={texts} slots={slots} index={pointed.index} at={pointed.at} />}
    {frame.rows.length > 0 && <ul class="graph-key">
      {names && frame.rows.map(r => <li key={r.id}><Swatch slot={slots.get(r.id) ?? 0} /> {names[r.query]}</li>)}
      {thresholds.length > 0 && <li><span class="dashes" /> {limitsLabel}: {thresholds.map(v => full(v, unit)).join(', ')}</li>}
      {periods.length > 0 && <li><svg width="20" height="12" aria-hidden="true"><rect width="20" height="12" fill={shadeColor} /></svg> {periodsLabel}</li>}
    </ul>}
    {span.end === null && <Age of={queries} />}
    {!names && !hideLegend && <Legend live={span.end === null} frame={frame} queries={texts} slots={slots} picked={picked} pointed={pointed?.index ?? null} before="" choose={choose} />}
  </div>
}
