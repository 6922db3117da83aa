import { download } from './download'
import { exact } from './format'
import type { Labels } from './result'

export type Cell = string | number | null

/** Formats a cell. Text that a spreadsheet would evaluate as a formula gets a leading apostrophe. */
function field(cell: Cell): string {
  if (cell === null) return ''
  if (typeof cell === 'number' && Number.isFinite(cell)) return String(cell)
  // Some locales split at semicolons and tabs, even inside quotes, so a formula can also start there.
  const text = (typeof cell === 'number' ? exact(cell) : cell).replace(/(^|[;\t\r\n])(?=[\s"]*[=+\-@])/g, "$1'")
  return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}

/** Encodes rows as in RFC 4180. */
export const toCSV = (rows: Cell[][]): string => rows.map(row => row.map(field).join(',') + '\r\n').join('')

/** Returns a header and one row per timestamp, with exact values and times in UTC. */
export const timeTable = (times: number[], series: { name: string, values: (number | null)[] }[]): Cell[][] =>
  [['Time', ...series.map(s => s.name)], ...times.map((t, i) => [new Date(t * 1000).toISOString(), ...series.map(s => s.values[i] ?? null)])]

/** Formats labels as a PromQL selector. */
export function selector({ __name__: metric = '', ...labels }: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}=${JSON.stringify(value)}`)
  return pairs.length === 0 ? metric : `${metric}{${pairs.join(', ')}}`
}

/** Downloads rows. The byte order mark makes Excel read the file as UTF-8. */
export const downloadCSV = (title: string, rows: Cell[][]): void =>
  download(`${title.replace(/[^\p{L}\p{N}]+/gu, '-').slice(0, 80)}.csv`, new Blob(['\ufeff', toCSV(rows)], { type: 'text/csv' }))
