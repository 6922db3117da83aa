import uPlot from 'uplot'
import type { JSX } from 'preact'
import { useMemo, useRef } from 'preact/hooks'
import { banded, bandLimits, drawBand } from './band'
import { colourCount, look, lookCount } from './colours'
import { tick, time, type Unit } from './format'
import { drawThinLines, line } from './line'
import { Plot, type Moves, type Parts } from './plot'
import type { Frame, Row } from './result'
import { drawable, heights, isLog, limitsOf, plotted, sides, stacksDown, type Side } from './stack'

interface Props extends Moves {
  frame: Frame
  rows: Row[] // those that are drawn
  slots: ReadonlyMap<string, number>
  old: boolean
  point: (index: number | null, at?: Pointed) => void
  plan?: Plan
  onDraw?: (u: uPlot) => void
}

/** What a panel of a dashboard has beyond lines over time. */
export interface Plan {
  decimals?: number | undefined
  label?: string | undefined // beside the axis
  marks: { value: number, colour: string }[] // lines across
  times?: Moment[]
  whole?: boolean // the marks are always in sight
  together: string // graphs with the same text share a cross-hair
}

/** A line from top to bottom, and what happened there. */
interface Moment { at: number, text: string, colour: string }

/** Where the pointer is: pixels within the plot, and the row that is nearest. */
export interface Pointed { left: number, top: number, nearest: Row | null }

const dense = 2000 // points

/** How thick lines are, in pixels. Where there are many, thin ones are clearer, and a browser draws those of one pixel many times faster. */
function widthOf(frame: Frame, rows: Row[]): number {
  if (rows.length > lookCount) return 1 / devicePixelRatio // one of the screen's own
  return rows.length > colourCount && rows.length * frame.times.length > dense ? 1 : 1.5
}

/** Values without a neighbour, which no line shows. */
function lonely(u: uPlot, series: number): number[] | null {
  const values = u.data[series] ?? []
  const found: number[] = []
  for (let i = 0; i < values.length; i++) if (typeof values[i] === 'number' && typeof values[i - 1] !== 'number' && typeof values[i + 1] !== 'number') found.push(i)
  return found.length > 0 ? found : null
}

const powers = Array.from({ length: 60 }, (_, i) => 2 ** i)

/** The least and the greatest value that the graph has room for. A flat line is not zoomed into its noise. */
function height(min: number | null, max: number | null): uPlot.Range.MinMax {
  if (min === null || max === null) return [0, 1]
  if (min === max) return min === 0 ? [0, 1] : min > 0 ? [0, min * 1.25] : [min * 1.25, 0]
  return uPlot.rangeNum(min, max, 0.1, true)
}

function pointed(u: uPlot, rows: Row[], index: number | null): Pointed {
  const { left = 0, top = 0 } = u.cursor
  let nearest: Row | null = null
  let least = Infinity
  if (index !== null) rows.forEach((r, i) => {
    const v = u.data[i + 1]?.[index]
    const far = typeof v === 'number' ? Math.abs(u.valToPos(v, u.series[i + 1]?.scale ?? 'y0') - top) : Infinity
    if (far < least) [nearest, least] = [r, far]
  })
  return { left, top, nearest }
}

/** Draws a line across the graph at a value, or from top to bottom at a time, if that is within. */
function mark(u: uPlot, colour: string, scale: 'x' | 'y0', value: number): void {
  const { left, top, width, height } = u.bbox
  const at = Math.round(u.valToPos(value, scale, true))
  const [from, to] = scale === 'x' ? [left, left + width] : [top, top + height]
  if (!(at >= from && at <= to)) return
  u.ctx.save()
  u.ctx.strokeStyle = colour
  u.ctx.lineWidth = devicePixelRatio
  u.ctx.setLineDash([6 * devicePixelRatio, 4 * devicePixelRatio])
  u.ctx.beginPath()
  u.ctx.moveTo(scale === 'x' ? at : left, scale === 'x' ? top : at)
  u.ctx.lineTo(scale === 'x' ? at : left + width, scale === 'x' ? top + height : at)
  u.ctx.stroke()
  u.ctx.restore()
}

/** Writes above the lines of moments what they stand for, as far as there is room. */
function caption(u: uPlot, moments: Moment[]): void {
  const { ctx, bbox } = u
  let free = bbox.left
  ctx.save()
  ctx.font = `${12 * devicePixelRatio}px system-ui`
  ctx.textAlign = 'left'
  ctx.textBaseline = 'bottom'
  for (const { at, text, colour } of moments) {
    const { width } = ctx.measureText(text)
    const left = Math.min(u.valToPos(at, 'x', true), ctx.canvas.width - width)
    if (left < free) continue
    ctx.fillStyle = colour
    ctx.fillText(text, left, bbox.top)
    free = left + width + 8 * devicePixelRatio
  }
  ctx.restore()
}

/** Labels of an axis with as many digits as tell them apart. */
function values(at: number[], unit: Unit, decimals?: number): string[] {
  for (const digits of [decimals, 1, 2, 3, 4, 5, 6]) {
    const texts = at.map(v => tick(v, unit, digits))
    if (new Set(texts).size === texts.length) return texts
  }
  return at.map(v => String(Number(v.toPrecision(12))))
}

/** Omits the bar between two steps: its window overlaps the previous bar, and uPlot would make all bars as narrow as their distance. */
const withoutPartialBar = (row: Row | undefined, values: (number | null)[]): (number | null | undefined)[] =>
  row?.partial && row.looks?.draw === 'bars' && values.length > 1 ? [...values.slice(0, -1), undefined] : values

/** Lines over time. What a series had before is a faint line of its colour. */
export function Graph(props: Props): JSX.Element {
  const now = useRef(props)
  now.current = props
  const { frame, rows, slots, plan } = props
  const shape = useMemo(() => JSON.stringify([rows.map(r => [slots.get(r.id) ?? 0, r.unit, r.looks, stacksDown(r), r.then !== undefined]), widthOf(frame, rows)]), [rows, slots, frame])
  return <Plot {...props} drawn={rows} together={plan?.together}
    parts={colour => parts(props, now, colour)}
    shape={shape + JSON.stringify(plan)}
    data={() => [frame.times, ...plotted(rows).map((values, i) => withoutPartialBar(rows[i], values)), ...rows.flatMap(r => r.then ? [r.then.map(drawable)] : [])]}
    label={`Graph of ${rows.length} series until ${time(frame.end)}; the Values view lists them.`} />
}

/** Returns up to about eight powers of ten within a range, or its ends if it contains fewer than two. */
function decades(min: number, max: number): number[] {
  const [first, last] = [Math.ceil(Math.log10(min)), Math.floor(Math.log10(max))]
  if (!(last > first)) return [min, max]
  const stride = Math.ceil((last - first) / 8)
  return Array.from({ length: Math.floor((last - first) / stride) + 1 }, (_, i) => 10 ** (first + i * stride))
}

/** Returns the scale of an axis: the range of its data and bands, unless its series specify limits. */
function scaleOf(side: Side, plan: Plan | undefined, bands: () => Row[]): uPlot.Scale {
  const log = isLog(side)
  const [lower, upper] = limitsOf(side).map(v => log && v !== undefined && v <= 0 ? undefined : v)
  const fromZero = side.rows.some(r => r.looks?.stack !== undefined || r.looks?.draw === 'bars')
  const range = (_: uPlot, dataMin: number | null, dataMax: number | null): uPlot.Range.MinMax => {
    const all = [dataMin, dataMax, ...bandLimits(bands())].filter(v => v !== null)
    const [least, most] = all.length === 0 ? [null, null] : [Math.min(...all), Math.max(...all)]
    const include = [...fromZero ? [0] : [], ...plan?.whole ? plan.marks.map(m => m.value) : []]
    const [min, max] = log ? [10 ** Math.floor(Math.log10(least ?? 1)), 10 ** (Math.floor(Math.log10(most ?? 1)) + 1)]
      : height(least === null ? null : Math.min(least, ...include), most === null ? null : Math.max(most, ...include))
    const [from, to] = [lower ?? min ?? 0, upper ?? max ?? 1]
    return from < to ? [from, to] : [min, max]
  }
  // eslint-disable-next-line @typescript-eslint/no-unsafe-enum-assignment -- uPlot's enum has no values at run time
  return log ? { range, distr: 3 } : { range }
}

/** Returns the options that draw a row as bars, points, an area or a line. */
function styleOf({ looks }: Row, stroke: string, dash: number[], log: boolean): uPlot.Series {
  const fill = (alpha: number): string => stroke.replace(/^rgb\((.*)\)$/, `rgba($1, ${alpha})`)
  const base = log ? {} : { fillTo: 0 }
  const bars = looks?.draw === 'bars' && uPlot.paths.bars?.({ size: [0.8, 64] })
  if (bars) return { paths: bars, fill: fill(0.7), width: 0, ...base, points: { show: false } }
  if (looks?.draw === 'points') return { paths: () => null, points: { show: true, size: 4, fill: stroke } }
  if (looks?.stack) return { fill: fill(0.3), ...base }
  if (looks?.bound) return looks.bound === 'upper' ? { fill: fill(0.2) } : {} // a band requires uPlot's own paths
  return { paths: (u, i) => line(u, i, dash, log) }
}

const isPlainLine = ({ looks }: Row): boolean => (looks?.draw ?? 'lines') === 'lines' && !looks?.stack && !looks?.bound

/** Returns the filled areas between stacked rows, and between the bounds of an envelope. */
function bandsOf(rows: Row[]): uPlot.Band[] {
  if (!rows.some(r => r.looks?.stack !== undefined || r.looks?.bound)) return []
  return heights(rows).flatMap((h, i): uPlot.Band[] => {
    const on = rows[i]?.looks?.bound === 'upper' && rows[i + 1]?.looks?.bound === 'lower' ? i + 1 : h.on
    return on === null ? [] : [{ series: [i + 1, on + 1], dir: rows[i] && (rows[i].looks?.stack ? stacksDown(rows[i]) : rows[i].looks?.below) ? 1 : -1 }]
  })
}

/** What lines need beyond a graph's time axis. */
function parts({ frame, rows, slots, plan }: Props, now: { current: Props }, colour: (name: string) => string): Parts {
  const axes = sides(rows)
  const scales = new Map(axes.flatMap((a, i) => a.rows.map(r => [r, `y${i}`])))
  const scale = (r: Row): string => scales.get(r) ?? 'y0'
  const logRows = new Set(axes.filter(isLog).flatMap(a => a.rows))
  const moments = (plan?.times ?? []).map(t => ({ ...t, colour: colour(t.colour) })).sort((a, b) => a.at - b.at)
  const lines = [
    ...(plan?.marks ?? []).map(m => ({ scale: 'y0' as const, at: m.value, colour: colour(m.colour) })),
    ...moments.map(t => ({ scale: 'x' as const, ...t })),
  ]
  const width = widthOf(frame, rows)
  const styles = rows.map(r => {
    const { colour: usual, dash } = look(slots.get(r.id) ?? 0)
    return { row: r, stroke: colour(r.looks?.colour ?? usual), dash, scale: scale(r), log: logRows.has(r) }
  })
  // New rows with the same shape reuse these options, so the bands come from the current rows.
  const bands = (): typeof styles => banded(now.current.rows).flatMap(row => {
    const style = styles[now.current.rows.indexOf(row)]
    return style ? [{ ...style, row }] : []
  })
  const thin = Math.abs(width * devicePixelRatio - 1) < 0.01 && rows.every(isPlainLine)
  return {
    ...thin && { plugins: [drawThinLines(styles)] },
    padding: [moments.length > 0 ? 16 : 12, axes.length > 1 ? 0 : plan ? 20 : 32, 0, 0],
    scales: Object.fromEntries(axes.map((side, i) => [`y${i}`, scaleOf(side, plan, () => bands().filter(b => b.scale === `y${i}`).map(b => b.row))])),
    axes: axes.map(({ unit, label, rows: own }, i): uPlot.Axis => ({
      // eslint-disable-next-line @typescript-eslint/no-unsafe-enum-assignment -- uPlot's enum has no values at run time
      scale: `y${i}`, side: i === 0 ? 3 : 1, grid: { show: i === 0 }, space: (_u, _axis, _min, _max, size) => Math.max(24, size / 8),
      ...label !== '' || i === 0 && plan?.label ? { label: i === 0 && plan?.label ? plan.label : label, labelSize: 16, labelGap: 0, labelFont: '12px system-ui' } : {},
      size: (_, texts: string[] | null) => 16 + 7 * Math.max(3, ...(texts ?? []).map(v => v.length)),
      values: (_, at) => rows.length === 0 ? at.map(() => '') : values(at, unit, plan?.decimals),
      ...own.some(r => r.looks?.log) ? { splits: (_u, _axis, min, max) => decades(min, max), filter: (_, at) => at } : /^(bytes|.iB)/.test(unit) ? { incrs: powers } : {},
    })),
    series: [{}, ...styles.map(({ row, stroke, dash, scale, log }): uPlot.Series => thin ? { scale, stroke, paths: () => null, points: { show: false, fill: stroke } } : {
      scale, stroke, width, dash, points: { show: () => false, filter: lonely, size: 4, fill: stroke }, ...styleOf(row, stroke, dash, log),
    }), ...rows.filter(r => r.then).map(r => (
      { scale: scale(r), stroke: colour(look(slots.get(r.id) ?? 0).colour), width: 1, alpha: 0.45, paths: (u: uPlot, i: number) => line(u, i, []), points: { show: false } }))],
    bands: bandsOf(rows),
    hooks: {
      setCursor: [u => {
        const index = u.cursor.idx ?? null
        if (index === null || u.over.matches(':hover')) now.current.point(index, pointed(u, now.current.rows, index))
      }],
      draw: [u => bands().forEach(b => drawBand(u, b.row, b.scale, b.stroke)), u => now.current.onDraw?.(u), u => lines.forEach(l => mark(u, l.colour, l.scale, l.at)), ...moments.length > 0 ? [(u: uPlot) => caption(u, moments)] : []],
    },
  }
}
