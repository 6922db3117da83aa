import { useMemo, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { exactProps } from '../copy'
import { plural } from '../format'
import type { Frame, Labels } from '../result'
import { tableOf, type Column, type Line } from './columns'
import { Links } from './links'
import { shown } from './looks'
import type { Panel } from './model'
import { inQueryOrder, isSorted, natural } from './order'
import { interpolate, type Scope } from './variables'

const maxRows = 500

function compareCells(a: string | number | null | undefined, b: string | number | null | undefined): number {
  if (typeof a === 'number' && typeof b === 'number') return a - b || Number(Number.isNaN(b)) - Number(Number.isNaN(a))
  return natural.compare(String(a ?? ''), String(b ?? ''))
}

/** Shows the latest values of a panel's queries in a table that can be sorted and filtered. */
export function TablePanel({ panel, frame, scope }: { panel: Panel, frame: Frame, scope: Scope }): JSX.Element {
  const [by, sort] = useState<{ key: string, down: boolean } | null>(null)
  const [filter, setFilter] = useState('')
  const { columns, lines } = useMemo(() => tableOf(panel, inQueryOrder(panel, frame.rows)), [panel, frame])
  const wanted = filter.toLowerCase()
  const found = wanted === '' ? [...lines] : lines.filter(l => columns.some(c => String(l.cells.get(c.key) ?? '').toLowerCase().includes(wanted)))
  const initial = columns.find(c => c.name === panel.sortBy) ?? columns.find(c => c.key === panel.sortBy)
  const byQuery = isSorted(panel.queries?.find(q => !q.hidden)?.expr ?? '')
  const { key, down } = by ?? (initial ? { key: initial.key, down: panel.sortDesc ?? false } : { key: byQuery ? undefined : columns[0]?.key, down: false })
  if (key !== undefined) found.sort((a, b) => (down ? -1 : 1) * compareCells(a.cells.get(key), b.cells.get(key)))
  return <div class="cells" tabIndex={0} role="region" aria-label={`Rows of ${interpolate(panel.title ?? 'the table', scope)}`}>
    {lines.length > 20 && <div class="shared"><span>{plural(lines.length, 'row')}{found.length > maxRows && `, showing the first ${maxRows}. Use the filter to find others.`}</span>
      <input type="search" aria-label="Filter rows" placeholder="Filter" value={filter} onInput={e => setFilter(e.currentTarget.value)} /></div>}
    <table>
      <thead><tr>{columns.map(c => <th key={c.key} scope="col" class={c.value ? 'number' : ''} aria-sort={key !== c.key ? 'none' : down ? 'descending' : 'ascending'}>
        <button onClick={() => sort({ key: c.key, down: key === c.key ? !down : c.value })}>{c.name}{key === c.key ? down ? ' ↓' : ' ↑' : ''}</button>
      </th>)}</tr></thead>
      <tbody>{found.slice(0, maxRows).map((l, i) => <tr key={i}>{columns.map(c => <Cell key={c.key} column={c} all={columns} line={l} scope={scope} />)}</tr>)}</tbody>
    </table>
  </div>
}

/** The cells of a line by the names of their columns, as links want them. */
const named = (columns: Column[], line: Line): Labels => Object.fromEntries(columns.map(c => [c.name, String(line.cells.get(c.key) ?? '')]))

interface CellProps { column: Column, all: Column[], line: Line, scope: Scope }

function Cell({ column: { key, value, show }, all, line, scope }: CellProps): JSX.Element {
  const cell = line.cells.get(key) ?? null
  const { text, colour } = value || cell !== null ? shown(cell, show, show.unit, 0) : { text: '' }
  return <td class={value ? '' : 'text'} {...typeof cell === 'string' ? { title: cell } : exactProps(cell)} style={colour ? { color: `var(${colour})` } : {}}>
    {show.links ? <Links links={show.links} scope={scope} labels={{ ...line.labels, ...named(all, line) }} value={String(cell ?? '')} text={text} /> : text}
  </td>
}
