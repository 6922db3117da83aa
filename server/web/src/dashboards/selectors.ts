import { matcher } from '../matchers'
import { parser } from '../promql'

const string = /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|`[^`]*`/.source
/** Matches strings and comments, so that they are skipped, and selectors with braces. Variables can occur anywhere. */
const selectors = new RegExp(`${string}|#.*|(?<![\\w:$}])([\\w:]*)\\s*\\{((?:${string}|\\$\\{\\w+\\}|[^{}"'\`#])*)\\}`, 'g')
const items = new RegExp(`(?:${string}|[^,"'\`])+`, 'g')
const parts = new RegExp(`^(\\w+|${string})\\s*(?:(=~|!~|!=|=)\\s*(${string}))?$`)

const unquoted = (text: string): string => text.replace(/^["'`](.*)["'`]$/s, '$1')

/** Returns a matcher in a form that can be compared. A quoted name without an operator is the metric name. */
function canonical(item: string): string {
  const [, name, op, value = ''] = parts.exec(item.trim()) ?? []
  if (name === undefined) return item
  return op === undefined ? `__name__="${unquoted(name)}"` : unquoted(name) + op + value
}

const matchersOf = (name: string, body: string): string[] =>
  [...name === '' ? [] : [name], ...body.match(items) ?? []].filter(x => x.trim() !== '').map(canonical)

/** The label whose values a variable lists, and the selector of the series that it considers. */
export interface Origin { label: string, match: string }

/**
 * Replaces label=~"$name" by label=~".+" where both select the same series: the variable is set to All,
 * and the selector includes every matcher of the variable's own selector. Such a query includes new
 * values immediately, and its size does not depend on their number.
 */
export function widenAll(query: string, originOf: (name: string) => Origin | undefined): string {
  return query.replace(selectors, (whole, name: string | undefined, body: string | undefined) => {
    if (name === undefined || body === undefined) return whole
    const own = matchersOf(name, body)
    const widened = body.replace(items, item => {
      const [, label, braced, bare] = /^(.*)=~["'`]\$(?:\{(\w+)(?::regex)?\}|(\w+))["'`]$/.exec(canonical(item)) ?? []
      const origin = originOf(braced ?? bare ?? '')
      if (!origin || origin.label !== label) return item
      const [, metric, rest = ''] = /^\s*([\w:]*)\s*(?:\{(.*)\})?\s*$/s.exec(origin.match) ?? []
      return metric !== undefined && matchersOf(metric, rest).every(m => own.includes(m)) ? item.replace(/\$[^$]*(["'`]\s*)$/, '.+$1') : item
    })
    return `${whole.slice(0, -body.length - 1)}${widened}}`
  })
}

/** Adds matchers to one selector, which can be empty. */
export function narrow(selector: string, matchers: string): string {
  const s = selector.trim()
  if (!s.endsWith('}')) return `${s}{${matchers}}`
  const body = s.slice(0, -1).trimEnd()
  return `${body}${/[{,]$/.test(body) ? '' : ','}${matchers}}`
}

export const operators = ['=', '!=', '=~', '!~'] as const

/** Splits an ad hoc filter of the form label|operator|value, which Grafana also uses in URLs. */
export function parseFilter(filter: string): [label: string, operator: string, value: string] | null {
  const [, label, operator = '', value = ''] = /^([^|]+)\|(=|!=|=~|!~)\|(.*)$/s.exec(filter) ?? []
  return label === undefined ? null : [label, operator, value]
}

/** Adds ad hoc filters to every selector of a query. */
export function withFilters(query: string, filters: string[]): string {
  const matchers = filters.map(parseFilter).flatMap(f => f ? matcher(...f) : []).join(',')
  if (matchers === '') return query
  let out = ''
  let done = 0
  parser.parse(query).iterate({
    enter: ({ name, from, to }) => {
      if (name !== 'VectorSelector') return
      out += query.slice(done, from) + narrow(query.slice(from, to).replace(new RegExp(`(${string})|#.*`, 'g'), '$1'), matchers)
      done = to
    },
  })
  return out + query.slice(done)
}
