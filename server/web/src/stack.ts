import { own, type Unit } from './format'
import type { Row } from './result'

export const drawable = (v: number | null): number | null => v !== null && Number.isFinite(v) ? v : null

const allDrawable = (r: Row): boolean => r.min !== -Infinity && r.max !== Infinity && !r.values.includes(NaN)

export const unitOn = (r: Row): Unit => r.looks?.stack === 'percent' ? 'ratio' : r.unit

/** An axis: its unit stands at each value, or once beside it, if it is a text of the user's own. */
export interface Side { unit: Unit, label: string, rows: Row[] }

/** Returns the axes of a graph, the left one first. */
export function sides(rows: Row[]): Side[] {
  const shared = rows.filter(r => r.looks?.axis === undefined)
  const labels = [...new Set(rows.flatMap(r => r.looks?.axis ?? []))]
  const additional = labels.flatMap(label => sharedSides(rows.filter(r => r.looks?.axis === label)).map(side => ({ ...side, label })))
  return shared.length === 0 && additional.length > 0 ? additional : [...sharedSides(shared), ...additional]
}

/** Returns one or two axes. Unless the rows specify a side, two units have one each. */
function sharedSides(rows: Row[]): Side[] {
  const units = [...new Set(rows.map(unitOn))]
  const right = rows.filter(r => r.looks?.right)
  let parts = [rows.filter(r => !r.looks?.right), right]
  if (right.length === 0 || right.length === rows.length) parts = units.length === 2 ? units.map(u => rows.filter(r => unitOn(r) === u)) : [rows]
  return parts.map(rows => {
    const [first = '', ...others] = new Set(rows.map(unitOn))
    const unit = others.length === 0 ? first : ''
    return own(unit) ? { unit: '', label: unit, rows } : { unit, label: '', rows }
  })
}

/** Reports whether an axis is logarithmic. */
export const isLog = (side: Side): boolean => side.rows.some(r => r.looks?.log)

/** Returns the limits that the series of an axis specify. If they differ, the axis covers all of them. */
export function limitsOf({ rows }: Side): [number | undefined, number | undefined] {
  const [mins, maxes] = [rows.flatMap(r => r.looks?.min ?? []), rows.flatMap(r => r.looks?.max ?? [])]
  return [mins.length > 0 ? Math.min(...mins) : undefined, maxes.length > 0 ? Math.max(...maxes) : undefined]
}

/** Returns the values to draw for each row. A logarithmic axis cannot show values that are not positive. */
export function plotted(rows: Row[]): (number | null)[][] {
  const log = new Set(sides(rows).filter(isLog).flatMap(s => s.rows))
  return heights(rows).map(({ values }, i) => rows[i] && log.has(rows[i]) ? values.map(v => v !== null && v > 0 ? v : null) : values)
}

/** Reports whether a row is stacked downward from zero. As in Grafana, the sign of most of its values decides. */
export function stacksDown({ looks, values, min }: Row): boolean {
  if (!looks?.stack) return false
  const negative = !((min ?? 0) > 0) && values.reduce((sum: number, v) => sum + (Object.is(v, -0) ? -1 : Math.sign(v ?? 0) || 0), 0) < 0
  return negative !== (looks.below === true)
}

/** What is drawn of a row: its values, and the row that it stands on. */
interface Height { values: (number | null)[], on: number | null }

/** Lays out rows: for themselves, or on top of those that are stacked with them. */
export function heights(rows: Row[]): Height[] {
  const tops = new Map<string, { on: number, values: (number | null)[] }>()
  const totals = new Map<string, number[]>()
  const down = new Set(rows.filter(stacksDown))
  const pile = (r: Row): string => `${r.looks?.stack ?? ''} ${r.looks?.right === true} ${down.has(r)}`
  for (const r of rows) {
    if (r.looks?.stack !== 'percent') continue
    const total = totals.get(pile(r)) ?? new Array<number>(r.values.length).fill(0)
    r.values.forEach((v, i) => total[i] = (total[i] ?? 0) + Math.abs(drawable(v) ?? 0))
    totals.set(pile(r), total)
  }
  return rows.map((r, at) => {
    const sign = r.looks?.below ? -1 : 1
    if (!r.looks?.stack) return { on: null, values: sign === 1 && allDrawable(r) ? r.values : r.values.map(v => (v = drawable(v)) === null ? null : sign * v) }
    const below = tops.get(pile(r))
    const total = totals.get(pile(r))
    const values = r.values.map((v, i) => {
      const own = drawable(v)
      const base = below?.values[i] ?? null
      // A gap has no height while other series have values, so that the areas above it are filled.
      if (own === null) return base ?? (rows.some(x => x.looks?.stack && drawable(x.values[i] ?? null) !== null) ? 0 : null)
      return (base ?? 0) + sign * (total ? own / (total[i] || 1) : own)
    })
    tops.set(pile(r), { on: at, values })
    return { on: below?.on ?? null, values }
  })
}
