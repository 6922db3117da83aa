import { useContext, useMemo, useRef, useState } from 'preact/hooks'
import { createContext, type JSX } from 'preact'
import { go, useAddress } from '../address'
import { Colours, colourCount, look } from '../colours'
import { bandText } from '../figures'
import { detailed, time } from '../format'
import { Graph, type Plan, type Pointed } from '../graph'
import type { Palette } from '../palette'
import { howToPick, pick, shownOf } from '../picked'
import type { Frame } from '../result'
import { Markers } from './annotations'
import { LegendList, LegendTable } from './legend'
import { paint, type Line } from './looks'
import type { Panel } from './model'
import { interpolate, type Scope } from './variables'
import { Tip } from '../tip'

interface Props {
  panel: Panel
  id: string // of the panel, in the address
  frame: Frame
  lines: Line[]
  scope: Scope
  old: boolean
  narrow: boolean // a legend on the right would leave too little space for the graph and the names
  together: string
  zoom: (start: number, end: number) => void
  back: () => void
}

const maxTooltipRows = 12

/** The palette that the graphs of a dashboard share. */
export const BoardPalette = createContext<Palette | undefined>(undefined)

/** Gives dashes to lines for which the dashboard names the same colour. */
function apart(slots: ReadonlyMap<string, number>, lines: Line[]): ReadonlyMap<string, number> {
  const used = new Map<string, number>()
  const all = new Map(slots)
  for (const { id, looks } of lines) if (looks?.colour !== undefined) {
    const before = used.get(looks.colour) ?? 0
    used.set(looks.colour, before + 1)
    all.set(id, before * colourCount)
  }
  return all
}

/** Lines over time, with a legend in little room. */
export function Lines({ panel, id, frame, lines, scope, old, narrow, together, zoom, back }: Props): JSX.Element {
  const address = useAddress().searchParams
  const picked = address.get(`series-${id}`) ?? ''
  const [at, point] = useState<{ index: number, at: Pointed } | null>(null)
  const palette = useContext(BoardPalette)
  const colours = useMemo(() => new Colours(palette), [palette])
  const slots = useMemo(() => apart(colours.assign(lines), lines), [lines])
  const rows = useMemo(() => shownOf(lines, picked), [lines, picked])
  const listed = useMemo(() => lines.filter(l => !l.show.hideFromLegend), [lines])
  const plan: Plan = {
    times: useContext(Markers),
    decimals: panel.decimals, together, ...panel.axisLabel ? { label: interpolate(panel.axisLabel, scope) } : {},
    marks: (panel.thresholds ?? []).flatMap(t => t.value === undefined ? [] : [{ value: t.value, colour: paint(t.color) }]),
  }
  // The legend list keeps its buttons across renders, so their handlers must not capture this render's values.
  const choose = useRef<(lineID: string, click: MouseEvent) => void>(() => undefined)
  choose.current = (lineID, click) => {
    const line = lines.find(l => l.id === lineID)
    if (!line) return
    const p = new URLSearchParams(address)
    const next = pick(lines, picked, line, click)
    if (next === '') p.delete(`series-${id}`)
    else p.set(`series-${id}`, next)
    go(`dashboards?${p.toString()}`)
  }
  const entry = (l: Line): JSX.Element => <button aria-pressed={rows.includes(l)} title={`${l.name}\n${howToPick}`} onClick={e => choose.current(l.id, e)}>
    <Mark line={l} slot={slots.get(l.id) ?? 0} /><span>{l.name}</span>{!panel.legendValues && <b />}
  </button>
  const legend = narrow && panel.legend === 'right' ? 'bottom' : panel.legend ?? 'bottom'
  return <div class={`plot ${legend}${narrow ? ' narrow' : ''}`}>
    <Graph frame={frame} rows={rows} slots={slots} old={old} zoom={zoom} back={back} plan={plan} point={(index, at) => point(index === null || !at ? null : { index, at })} />
    {at && at.index < frame.times.length && <Beside at={at.at} index={at.index} frame={frame} lines={rows} slots={slots} />}
    {legend !== 'none' && (panel.legendValues ? <LegendTable panel={panel} lines={listed} entry={entry} />
    : <LegendList lines={listed} entry={entry} appearance={[picked, ...listed.flatMap(l => [l.id, l.name, l.looks?.colour, slots.get(l.id)])]} />)}
  </div>
}

function Mark({ line, slot }: { line: Line, slot: number }): JSX.Element {
  const { colour, dash } = look(slot)
  return <svg class="swatch" width="14" height="8" aria-hidden="true"><line x1="0" x2="14" y1="4" y2="4" stroke={`var(${line.looks?.colour ?? colour})`} stroke-width="3" stroke-dasharray={dash.join(' ')} /></svg>
}

/** The values at the pointer, the greatest first, and in any case that of the nearest line. */
function Beside({ at, index, frame, lines, slots }: { at: Pointed, index: number, frame: Frame, lines: Line[], slots: ReadonlyMap<string, number> }): JSX.Element {
  const there = lines.filter(l => !l.show.hideFromTooltip && (l.values[index] ?? l.band?.high[index] ?? null) !== null).sort((a, b) => (b.values[index] ?? 0) - (a.values[index] ?? 0))
  const near = there.findIndex(l => l === at.nearest)
  const first = Math.max(0, Math.min(near - maxTooltipRows + 2, there.length - maxTooltipRows))
  return <Tip at={at}>
    <b>{time(frame.times[index] ?? 0)}</b>
    <table><tbody>{there.slice(first, first + maxTooltipRows).map(l => <tr key={l.id} class={l === at.nearest ? 'near' : ''}>
      <td><Mark line={l} slot={slots.get(l.id) ?? 0} /></td><th>{l.name}</th><td>{detailed(l.values[index] ?? null, l.unit)}</td>{l.band && <td><i>{bandText(l, index)}</i></td>}
    </tr>)}</tbody></table>
    {there.length > maxTooltipRows && <span>{there.length - maxTooltipRows} more</span>}
  </Tip>
}
