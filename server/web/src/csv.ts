import { download } from './download'
import { exact } from './format'
import type { Labels } from './result'

export type Cell = string | number | Date | null

// The rules for text are those of server/textfile/cell.go, so that `strandline import` reverses them.
const months = '(jan|jän|ene|gen|feb|fev|fév|mar|mär|mrz|mrt|maa|apr|avr|abr|may|mai|mag|mei|jun|jul|jui|giu|lug|aug|ago|aoû|sep|set|oct|okt|ott|out|nov|dec|dez|déc|dic)' +
  '(uary?|v|vier|ero|naio|eiro|ruar[yi]?|uari|r|rier|rero|braio|ereiro|ch?|z|s|zo|ço|rt|ile?|o|gio|e|i|io|ho|y|n|l|llet|gno|lio|u|us|ust|ustus|sto|t|t?[ie]?embe?r[eo]?|ober|obre|ubr[eo])?'
/** Text that a spreadsheet may convert to a number, a date, a time, a currency amount, a Boolean or an error. */
const convertible = new RegExp(String.raw`^([\p{Nd}\p{Sc}#\u2212]|[.,(%] *[\d\p{Sc}]|\p{L}{1,3}\.?[ $][\d .,]+$|` +
  String.raw`((mon|tue|wed|thu|fri|sat|sun)\p{L}*,? +)?${months}[ ./,-]*\d[\d ./,:-]*([ap]m)?$|` +
  '(true|false|wahr|falsch|vrai|faux|verdadero|verdadeiro|falso|vero|waar|onwaar)$)', 'iu')
const address = /^\d+\.\d+\.\d+\.\d+:\d+$/

/** Escapes invisible characters, and adds an apostrophe to text that a spreadsheet would evaluate or convert. */
function escapeText(raw: string): string {
  const text = raw
    .replace(/(?![\t\n])\p{Cc}|^\p{White_Space}|\p{White_Space}$|\\(?=u[0-9a-f]{4})/gu, c => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`)
    // Some locales split at semicolons and tabs, even inside quotes, so a formula can also start there.
    .replace(/(^|[;\t\n])(?='*[ "]*[=+\-@])/g, "$1'")
  const start = text.replace(/^'+/, '').slice(0, 64)
  return convertible.test(start) && !address.test(start) ? `'${text}` : text
}

function field(cell: Cell): string {
  if (cell === null) return ''
  if (cell instanceof Date) return cell.toISOString()
  if (typeof cell === 'number' && Number.isFinite(cell)) return String(cell)
  const text = escapeText(typeof cell === 'number' ? exact(cell) : cell)
  return /[",;\t\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}

/** Encodes rows as in RFC 4180. */
export const toCSV = (rows: Cell[][]): string => rows.map(row => row.map(field).join(',') + '\r\n').join('')

/** A series in a file. source names its query. */
export interface Column { name: string, source: string, labels: Labels, values: (number | null)[] }

/** Returns the names of columns. Equal names get their query, and if that is not enough, their labels. */
function distinctNames(columns: Column[]): string[] {
  const qualify = (names: string[], detail: (column: Column) => string, join: (name: string, detail: string) => string): string[] => {
    const details = new Map<string, Set<string>>()
    columns.forEach((c, i) => details.set(names[i] ?? '', (details.get(names[i] ?? '') ?? new Set<string>()).add(detail(c))))
    return columns.map((c, i) => {
      const name = names[i] ?? ''
      return details.get(name)?.size === 1 ? name : join(name, detail(c))
    })
  }
  const withQueries = qualify(columns.map(c => c.name), c => c.source, (name, source) => `${source}: ${name}`)
  return qualify(withQueries, c => selector(c.labels), (name, labels) => `${name} ${labels}`.trimEnd())
}

/** Returns a header and one row per timestamp, with exact values and times in UTC. */
export const timeTable = (times: number[], columns: Column[]): Cell[][] =>
  [['Time', ...distinctNames(columns)], ...times.map((t, i) => [new Date(t * 1000), ...columns.map(c => c.values[i] ?? null)])]

/** Formats labels as a PromQL selector. */
export function selector({ __name__: metric = '', ...labels }: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}=${JSON.stringify(value)}`)
  return pairs.length === 0 ? metric : `${metric}{${pairs.join(', ')}}`
}

/** Downloads rows. The byte order mark makes Excel read the file as UTF-8. */
export const downloadCSV = (title: string, rows: Cell[][]): void =>
  download(`${title.replace(/[^\p{L}\p{N}]+/gu, '-').slice(0, 80)}.csv`, new Blob(['\ufeff', toCSV(rows)], { type: 'text/csv' }))
