import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { exactProps } from '../copy'
import { EndedNote, endedText } from '../figures'
import { exact, gapsIn } from '../format'
import { calculate, shown, type Line } from './looks'
import { calculationTitles, type Calculation, type Panel } from './model'
import { compareValues, natural } from './order'

interface Props {
  panel: Panel
  lines: Line[]
  entry: (line: Line) => JSX.Element // the button that names and selects a series
}

interface ListProps extends Pick<Props, 'lines' | 'entry'> {
  appearance: unknown[] // everything that the entries depend on, except their values
}

/**
 * A legend with the last value of each series. Rendering every entry again for each live point is expensive, so the entries are
 * memoized, and the values are written directly into their empty <b> elements.
 */
export function LegendList({ lines, entry, appearance }: ListProps): JSX.Element {
  const list = useRef<HTMLUListElement>(null)
  const entries = useMemo(() => lines.map(l => <li key={l.id}>{entry(l)}</li>), appearance)
  const cells = useRef<HTMLElement[]>([])
  useLayoutEffect(() => {
    cells.current = [...list.current?.querySelectorAll('b') ?? []]
  }, [entries])
  useLayoutEffect(() => {
    const gap = gapsIn(lines.map(l => l.last))
    cells.current.forEach((cell, i) => {
      const line = lines[i]
      if (!line) return
      const text = line.ended ? endedText(line.ended) : shown(line.last, line.show, line.unit, gap(line.last)).text
      const node = cell.firstChild ?? cell.appendChild(new Text())
      if (node.nodeValue !== text) node.nodeValue = text
    })
  }, [lines, entries])
  useEffect(() => {
    // The exact values are needed only for a copy, whose handler runs later.
    const setExact = (): void => cells.current.forEach((cell, i) => {
      const line = lines[i]
      if (line && !line.ended && line.last !== null) cell.dataset.exact = exact(line.last)
      else delete cell.dataset.exact
    })
    addEventListener('copy', setExact, true)
    return () => removeEventListener('copy', setExact, true)
  }, [lines])
  const showExact = (e: PointerEvent): void => {
    const i = cells.current.indexOf(e.target as HTMLElement)
    cells.current[i]?.setAttribute('title', exact(lines[i]?.last ?? null))
  }
  return <ul class="key" aria-label="Legend" ref={list} onPointerMove={showExact}>{entries}</ul>
}

/** A legend with one sortable column per calculation. */
export function LegendTable({ panel, lines, entry }: Props): JSX.Element {
  const [chosen, choose] = useState<{ by: Calculation, down: boolean } | null>(null)
  const calculations = panel.legendValues ?? []
  const columns: Calculation[] = ['name', ...calculations]
  const { by, down } = chosen ?? { by: columns.find(c => c === panel.sortBy), down: panel.sortDesc ?? false }
  const rows = lines.map(line => ({ line, values: calculations.map(c => calculate(line, c)) }))
  const gaps = calculations.map((_, i) => gapsIn(rows.map(r => r.values[i])))
  if (by !== undefined) {
    const at = calculations.indexOf(by)
    rows.sort((a, b) => (down ? -1 : 1) * (at < 0 ? natural.compare(a.line.name, b.line.name) : compareValues(a.values[at] ?? null, b.values[at] ?? null)))
  }
  return <div class="key tabular"><table aria-label="Legend">
    <thead><tr>{columns.map(c => <th key={c} scope="col" aria-sort={c !== by ? 'none' : down ? 'descending' : 'ascending'}>
      <button onClick={() => choose({ by: c, down: c === by ? !down : c !== 'name' })}>{calculationTitles[c]}{c === by && (down ? ' ↓' : ' ↑')}</button>
    </th>)}</tr></thead>
    <tbody>{rows.map(({ line, values }) => <tr key={line.id}>
      <th scope="row">{entry(line)}<EndedNote row={line} /></th>
      {values.map((v, i) => <td key={i} {...exactProps(v)}>{calculations[i] === 'count' ? v : shown(v, line.show, line.unit, Math.min(gapsIn(values)(v), gaps[i]?.(v) ?? Infinity)).text}</td>)}
    </tr>)}</tbody>
  </table></div>
}
