import type { Labels, Row } from '../result'
import { looksOf, type Show } from './looks'
import { columnOf, nameOf, type Panel, type Transformation } from './model'

type Cell = string | number | null

/** A column of a table: its name is what people see, its key what transformations call it. */
export interface Column { key: string, name: string, value: boolean, show: Show }

export interface Line { labels: Labels, cells: ReadonlyMap<string, Cell> }

interface Part { name: string, lines: { labels: Labels, value: Cell }[] }

/** Makes the lines of a table from the present values of a panel's queries. */
export function tableOf(panel: Panel, rows: Row[]): { columns: Column[], lines: Line[] } {
  const queries = panel.queries ?? []
  const parts = queries.flatMap((q, i): Part[] => {
    const name = columnOf(queries, q, i)
    return q.hidden ? [] : [{ name, lines: rows.filter(r => r.query === i).map(r => ({ labels: r.labels, value: r.last })) }]
  })
  const units = new Map(queries.map((q, i) => {
    const [unit = '', other] = new Set(rows.filter(r => r.query === i).map(r => r.unit))
    return [columnOf(queries, q, i), other === undefined ? unit : ''] // a column can list several metrics
  }))
  const join = panel.transformations?.find(t => t.type === 'joinByField')
  const lines = join ? joined(parts, join) : merged(parts)

  const queryNames = new Map(queries.map((q, i) => [columnOf(queries, q, i), nameOf(q, i)]))
  const values = new Set(parts.map(p => p.name))
  const labels = [...new Set(lines.flatMap(l => [...l.cells.keys()]))].filter(k => !values.has(k) && (k !== '__name__' || new Set(lines.map(l => l.cells.get(k))).size > 1))
  let columns = [...labels, ...values].map(key => ({ key, name: key }))
  for (const t of panel.transformations ?? []) if (t.type === 'organize') columns = organized(columns, t)
  return {
    lines,
    columns: columns.flatMap(({ key, name }) => {
      const query = values.has(key) ? queryNames.get(key) ?? '' : ''
      const { unit = units.get(key), ...show } = looksOf(panel, name, query)
      return show.hidden ? [] : [{ key, name: show.title ?? name, value: query !== '', show: { ...show, ...unit === undefined ? {} : { unit } } }]
    }),
  }
}

/** Parts things by a key; each part keeps their order. */
export function grouped<T, K>(all: T[], key: (x: T) => K): Map<K, T[]> {
  const parts = new Map<K, T[]>()
  for (const x of all) {
    const k = key(x)
    const part = parts.get(k)
    if (part) part.push(x)
    else parts.set(k, [x])
  }
  return parts
}

/** Lines whose common labels are equal become one. */
function merged(parts: Part[]): Line[] {
  let lines: { labels: Labels, cells: Map<string, Cell> }[] = []
  const known = new Set<string>()
  for (const { name, lines: more } of parts) {
    const names = new Set(more.flatMap(l => Object.keys(l.labels)))
    const common = [...names].filter(n => known.has(n)).sort()
    const keyOf = (labels: Labels): string => JSON.stringify(common.map(n => labels[n] ?? ''))
    const byKey = grouped(lines, l => keyOf(l.labels))
    const added: typeof lines = []
    for (const { labels, value } of more) {
      const same = byKey.get(keyOf(labels))?.filter(l => !l.cells.has(name)) ?? []
      for (const l of same) {
        l.labels = { ...labels, ...l.labels }
        for (const [n, v] of Object.entries(labels)) l.cells.set(n, v)
        l.cells.set(name, value)
      }
      if (same.length === 0) added.push({ labels, cells: new Map<string, Cell>([...Object.entries(labels), [name, value]]) })
    }
    lines = [...lines, ...added]
    for (const n of names) known.add(n)
  }
  return lines
}

/** One line for each value of a column. */
function joined(parts: Part[], { field = '', mode }: Transformation): Line[] {
  const lines = new Map<string, { labels: Labels, cells: Map<string, Cell> }>()
  for (const { name, lines: more } of parts) {
    for (const { labels, value } of more) {
      const key = labels[field]
      if (key === undefined) continue
      const line = lines.get(key) ?? { labels, cells: new Map<string, Cell>() }
      for (const [n, v] of Object.entries(labels)) if (!line.cells.has(n)) line.cells.set(n, v)
      line.labels = { ...labels, ...line.labels }
      line.cells.set(name, value)
      lines.set(key, line)
    }
  }
  return [...lines.values()].filter(l => mode !== 'inner' || parts.every(p => l.cells.has(p.name)))
}

function organized(columns: { key: string, name: string }[], { include, exclude = [], order = [], rename = {} }: Transformation): { key: string, name: string }[] {
  const place = (name: string): number => {
    const i = order.indexOf(name)
    return i < 0 ? order.length : i
  }
  return columns.filter(c => !exclude.includes(c.name) && (include?.includes(c.name) ?? true))
    .sort((a, b) => place(a.name) - place(b.name))
    .map(c => ({ ...c, name: rename[c.name] ?? c.name }))
}
