import type { JSX } from 'preact'
import { exactProps } from '../copy'
import { EndedNote } from '../figures'
import { exact } from '../format'
import { gaugeRange, paint, readingsOf, type Line } from './looks'
import type { Panel } from './model'
import { compareValues } from './order'
import { Spark } from '../spark'

interface Props { panel: Panel, lines: Line[] }

/** Estimates the width of a text in digits. The factors are upper bounds for common system fonts, because measuring would force a layout. */
function widthInDigits(text: string): number {
  let width = 0
  for (const c of text) width += ' .,:'.includes(c) ? 0.6 : c > '\u00ff' ? 1.8 : 'MWmw%@'.includes(c) ? 1.6 : c >= '0' && c <= '9' || c >= 'a' && c <= 'z' ? 1 : 1.25
  return width
}

/** One number per series, with a sparkline. The style sheet derives the font size from the width of the text and the number of rows. */
export function Numbers({ panel, lines }: Props): JSX.Element {
  const isText = panel.calculation === 'name' || panel.label !== undefined
  const spark = !isText && !panel.noSparkline && (panel.queries ?? []).some(q => !q.instant)
  const readings = readingsOf(panel, lines)
  const size = { '--characters': String(Math.max(4, ...readings.map(r => widthInDigits(r.text)))), '--rows': String(lines.length) }
  return <div class={lines.length === 1 ? 'numbers' : 'several'} style={size} tabIndex={lines.length === 1 ? -1 : 0}>{readings.map(({ line, value, text, colour, outdated }) =>
    <div key={line.id} class={outdated ? 'one outdated' : 'one'} style={colour ? { color: `var(${colour})` } : {}}>
      {lines.length > 1 && panel.calculation !== 'name' && <span class="name" title={line.name}>{line.name}</span>}
      <b {...isText ? { title: text } : exactProps(value)}>{text}</b>
      <EndedNote row={line} />
      {spark && <Spark values={line.values} />}
    </div>)}</div>
}

const share = (v: number | null, from: number, to: number): number => v === null || !(to > from) ? 0 : Math.min(1, Math.max(0, (v - from) / (to - from)))

/** An arc of three quarters, from the lower left, in parts of its length. */
const arc = (from: number, to: number, r: number): string => {
  const at = (x: number): string => {
    const angle = (0.75 + 1.5 * x) * Math.PI
    return `${(50 + r * Math.cos(angle)).toFixed(2)} ${(50 + r * Math.sin(angle)).toFixed(2)}`
  }
  return `M${at(from)}A${r} ${r} 0 ${(to - from) * 1.5 > 1 ? 1 : 0} 1 ${at(to)}`
}

const minGaugeSize = 110 // pixels for a readable arc with its name
const panelPadding = 36 // pixels of a panel that its content cannot use, in each direction

/** One arc per series. If the panel is too small for all of them, it has one bar per series on the same scale. Sizes are in pixels. */
export function Gauges({ panel, lines, width, height }: Props & { width: number, height: number }): JSX.Element {
  const readings = readingsOf(panel, lines)
  const values = readings.flatMap(r => r.value ?? []).filter(Number.isFinite)

  const fitting = (pixels: number): number => Math.floor((pixels - panelPadding) / minGaugeSize)
  const rows = Math.ceil(lines.length / Math.max(1, fitting(width)))
  if (lines.length > 1 && rows > fitting(height)) return <Bars panel={{ ...panel, sortBy: 'query' }} lines={lines.map(line => {
    const [min, max] = gaugeRange(line, values)
    return { ...line, show: { ...line.show, min, max } }
  })} />

  return <div class="numbers gauges" style={{ '--columns': String(Math.ceil(lines.length / rows)) }}>{readings.map(({ line: l, value: v, text, colour = '--series-0' }) => {
    const [from, to] = gaugeRange(l, values)
    const levels = (l.show.thresholds ?? []).map(t => ({ at: share(t.value ?? from, from, to), colour: paint(t.color) }))
    return <div key={l.id} class="one gauge">
      <svg viewBox="0 0 100 88" role="img" aria-label={`${l.name}: ${text}, between ${exact(from)} and ${exact(to)}`}>
        <path class="rest" d={arc(0, 1, 40)} />
        {share(v, from, to) > 0 && <path d={arc(0, share(v, from, to), 40)} style={{ stroke: `var(${colour})` }} />}
        {levels.map((t, i) => {
          const end = levels[i + 1]?.at ?? 1
          return end > t.at && <path key={i} class="level" d={arc(t.at, end, 48)} style={{ stroke: `var(${t.colour})` }} />
        })}
        <text x="50" y="57" text-anchor="middle" data-exact={exactProps(v)['data-exact']} font-size={Math.min(18, 96 / Math.max(1, text.length))}><title>{exact(v)}</title>{text}</text>
      </svg>
      {lines.length > 1 && <span class="name" title={l.name}>{l.name}</span>}
      <EndedNote row={l} />
    </div>
  })}</div>
}

/** One bar a series, the longest first unless the panel keeps the query order. */
export function Bars({ panel, lines }: Props): JSX.Element {
  const all = readingsOf(panel, lines)
  if (panel.sortBy !== 'query') all.sort((a, b) => compareValues(b.value, a.value))
  const there = all.flatMap(({ value: v }) => v !== null && Number.isFinite(v) ? [v] : [])
  return <div class="bars" tabIndex={0} role="list" aria-label="Bar chart">{all.map(({ line: l, value: v, text, colour = l.looks?.colour ?? '--series-0' }) => {
    const [from, to] = [l.show.min ?? Math.min(0, ...there), l.show.max ?? Math.max(0, ...there)]
    const zero = share(0, from, to)
    const end = share(v, from, to)
    return <div key={l.id} role="listitem">
      <span class="name" title={l.name}>{l.name}</span>
      <span class="bar"><i style={{ left: `${100 * Math.min(zero, end)}%`, width: `${100 * Math.abs(end - zero)}%`, background: `var(${colour})` }} /></span>
      <b {...exactProps(v)}>{text} <EndedNote row={l} /></b>
    </div>
  })}</div>
}
