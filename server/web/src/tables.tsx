import { useMemo, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { isSampled, sampledText } from './band'
import { look } from './colours'
import { exactProps } from './copy'
import { bandText, EndedNote } from './figures'
import { detailed, duration, full, gapsIn, plural, short, time } from './format'
import type { Pointed } from './graph'
import { howToPick, pick, shownOf, type Picked } from './picked'
import { compare, number, type Frame, type Labels, type Row } from './result'
import { Tip } from './tip'
import { letterOf } from './view'

/** The labels that tell a series from the others; the name of its metric stands alone. */
export function Name({ labels, differ }: { labels: Labels, differ: string[] }): JSX.Element {
  const there = differ.filter(n => labels[n] !== undefined && n !== '__name__')
  const metric = differ.includes('__name__') ? labels.__name__ : undefined
  return <>
    {metric}{metric && there.length > 0 ? ' ' : ''}
    {there.map((n, i) => <span key={n}>{i > 0 ? ' ' : ''}<i>{n}=</i>{labels[n]}</span>)}
  </>
}

/** A name for a series that no label tells from the others. */
const alone = (r: Row, queries: string[]): string => r.labels.__name__ ?? queries[r.query] ?? ''

export function Swatch({ slot }: { slot: number }): JSX.Element {
  const { colour, dash } = look(slot)
  return <svg class="swatch" width="20" height="8" aria-hidden="true"><line x1="0" x2="20" y1="4" y2="4" stroke={`var(${colour})`} stroke-width="3" stroke-dasharray={dash.join(' ')} /></svg>
}

/** Numbers among the values of labels, as those of le, count as numbers. */
function byLabels(a: Row, b: Row, names: string[]): number {
  for (const n of names) {
    const [x, y] = [a.labels[n] ?? '', b.labels[n] ?? '']
    if (x !== y) return number(x) - number(y) || (x < y ? -1 : 1)
  }
  return a.query - b.query
}

const maxRows = 100 // listed in the legend until the user clicks Show all

const columns = ['last', 'min', 'max', 'avg'] as const
type Column = typeof columns[number]
const columnTitles: Record<Column, string> = { last: 'Last', min: 'Min', max: 'Max', avg: 'Avg' }

interface LegendProps {
  live?: boolean
  frame: Frame
  queries: string[]
  slots: ReadonlyMap<string, number>
  picked: Picked
  pointed: number | null
  before: string // when the values beside were; '': there are none
  choose: (picked: Picked) => void
}

/** The legend, with one row per series. While the pointer is over the graph, the Last column shows the values at that time. */
export function Legend({ live, frame, queries, slots, picked, pointed, before, choose }: LegendProps): JSX.Element | null {
  const [order, sort] = useState<{ by: Column | 'name', down: boolean }>({ by: 'name', down: false })
  const [filter, setFilter] = useState('')
  const [all, list] = useState(false)
  const { shared, differ } = useMemo(() => compare(frame.rows.map(r => r.labels)), [frame])
  const rows = useMemo(() => {
    const rows = frame.rows.filter(r => filter === '' || Object.values(r.labels).some(v => v.toLowerCase().includes(filter.toLowerCase())))
    const { by } = order
    if (by === 'name') rows.sort((a, b) => byLabels(a, b, differ))
    else rows.sort((a, b) => (a[by] ?? -Infinity) - (b[by] ?? -Infinity))
    return order.down ? rows.reverse() : rows
  }, [frame, filter, order])
  if (frame.rows.length === 0) return null
  const many = queries.length > 1
  const at = pointed !== null && pointed < frame.times.length ? pointed : null
  const value = (r: Row, c: Column): number | null => c === 'last' && at !== null ? r.values[at] ?? null : r[c]
  const then = (r: Row): number | null => r.then?.[at ?? (r.ended ? frame.times.length - 1 : r.values.findLastIndex(v => v !== null))] ?? null

  const shown = new Set(shownOf(frame.rows, picked))
  // Selected series come first if they would be cut off.
  const listed = all ? rows : [...shown.size < maxRows ? rows.slice(maxRows).filter(r => shown.has(r)) : [], ...rows].slice(0, maxRows)
  // A value has enough digits to differ from the others in its column and in its row.
  const gaps = new Map(columns.map(c => [c, gapsIn(listed.map(r => value(r, c)))]))
  const cells = (r: Row): JSX.Element[] => {
    const gapInRow = gapsIn([...columns.map(c => value(r, c)), then(r)])
    const cell = (c: Column | 'then', v: number | null): JSX.Element => <td key={c} class={c === 'last' || c === 'then' ? '' : 'wide'} {...exactProps(v)}>
      {c === 'last' && at === null && r.ended ? <EndedNote row={r} /> : short(v, r.unit, undefined, Math.min(gapInRow(v), gaps.get(c === 'then' ? 'last' : c)?.(v) ?? Infinity))}
    </td>
    return [...columns.map(c => cell(c, value(r, c))), ...before === '' ? [] : [cell('then', then(r))]]
  }
  const head = (by: Column | 'name', text: string): JSX.Element =>
    <th scope="col" class={by === 'name' ? '' : by === 'last' ? 'number' : 'number wide'} aria-sort={order.by !== by ? 'none' : order.down ? 'descending' : 'ascending'}>
      <button onClick={() => sort({ by, down: order.by === by ? !order.down : by !== 'name' })}>{text}{order.by === by ? order.down ? ' ↓' : ' ↑' : ''}</button>
    </th>

  return <details class="legend" open>
    <summary>Legend</summary>
    {(shared.length > 0 && frame.rows.length > 1 || frame.rows.length > 10) && <div class="shared">
      {frame.rows.length > 1 && shared.length > 0 && <span>Common labels: <Name labels={Object.fromEntries(shared)} differ={shared.map(s => s[0])} /></span>}
      {frame.rows.length > 10 && <input type="search" placeholder="Filter series" aria-label="Filter series" value={filter} onInput={e => setFilter(e.currentTarget.value)} />}
    </div>}
    {isSampled(frame.rows, frame.step) ? <p class="note sampling">{sampledText(frame.step)} Zoom in to see them.</p>
    : frame.rows.some(r => r.band) && <p class="note sampling">Min and Max include every sample{live && ', but new peaks can take a minute or more to appear'}. The line and Avg are sampled every {duration(frame.step)}.</p>}
    <table>
      <thead><tr>{head('name', plural(frame.rows.length, 'series', 'series'))}{columns.map(c => head(c, c === 'last' && at !== null ? time(frame.times[at] ?? 0) : columnTitles[c]))}{before !== '' && <th scope="col" class="number">{before}</th>}</tr></thead>
      <tbody>{listed.map(r => <tr key={r.id} class={shown.has(r) ? '' : 'hidden'}>
        <th scope="row"><button aria-pressed={shown.has(r)} title={howToPick} onClick={e => choose(pick(frame.rows, picked, r, e))}>
          <Swatch slot={slots.get(r.id) ?? 0} />{many && <b>{letterOf(r.query)} </b>}
          <span>{frame.rows.length === 1 ? <Name labels={r.labels} differ={Object.keys(r.labels)} /> : <Name labels={r.labels} differ={differ} />}{Object.keys(r.labels).length === 0 && alone(r, queries)}</span>
        </button></th>
        {cells(r)}
      </tr>)}</tbody>
    </table>
    {!all && rows.length > maxRows && <p class="note">Showing {maxRows} of {plural(rows.length, 'series', 'series')}. Click a column heading to sort. <button onClick={() => list(true)}>Show all</button></p>}
  </details>
}

/** Names the line that is nearest to the pointer: the legend may be long, or out of sight. */
export function Nearest({ frame, queries, slots, index, at }: Pick<LegendProps, 'frame' | 'queries' | 'slots'> & { index: number, at: Pointed }): JSX.Element | null {
  const { differ } = useMemo(() => compare(frame.rows.map(r => r.labels)), [frame])
  const r = frame.rows.find(r => r.id === at.nearest?.id)
  if (!r) return null
  return <Tip at={at}>
    <Swatch slot={slots.get(r.id) ?? 0} /> {queries.length > 1 && `${letterOf(r.query)} `}{differ.some(n => r.labels[n] !== undefined) ? <Name labels={r.labels} differ={differ} /> : alone(r, queries)}<br />
    <b>{detailed(r.values[index] ?? null, r.unit)}</b> at {time(frame.times[index] ?? 0)}
    {r.band && <><br /><i>{bandText(r, index)}</i></>}
  </Tip>
}

const maxColumns = 20
const maxTimes = 200

/** The values of the graph as a table, newest first. */
export function Values({ frame, rows, queries, old, lettered }: { frame: Frame, rows: Row[], queries: string[], old: boolean, lettered?: boolean }): JSX.Element {
  const shown = rows.slice(0, maxColumns)
  const { differ } = compare(rows.map(r => r.labels))
  const last = frame.times.length - 1
  const times = Array.from({ length: Math.min(maxTimes, frame.times.length) }, (_, i) => last - i)
  const notices = [rows.length > maxColumns && `Showing ${maxColumns} of ${rows.length} series. Select others in the legend.`, frame.times.length > maxTimes && `Showing the latest ${maxTimes} of ${frame.times.length} timestamps. Change the time range to see others.`].filter(Boolean)
  return <div class={old ? 'values old' : 'values'} tabIndex={0} role="region" aria-label="Values">
    {notices.length > 0 && <p class="note">{notices.join(' ')}</p>}
    <table>
      <thead><tr><th scope="col">Time</th>{shown.map(r => <th key={r.id} scope="col" class="number">{lettered && <b>{letterOf(r.query)} </b>}{differ.some(n => r.labels[n] !== undefined) ? <Name labels={r.labels} differ={differ} /> : alone(r, queries)}</th>)}</tr></thead>
      <tbody>{times.map(i => <tr key={frame.times[i]}>
        <th scope="row">{time(frame.times[i] ?? 0)}</th>
        {shown.map(r => <td key={r.id} {...exactProps(r.values[i] ?? null)}>{full(r.values[i] ?? null, r.unit)}</td>)}
      </tr>)}</tbody>
    </table>
  </div>
}
