import { serverNow } from '../clock'
import { loosely, matcher } from '../matchers'
import type { Labels } from '../result'
import type { Server } from '../server'
import type { Span } from '../span'
import type { Variable } from './model'
import { narrow, parseFilter } from './selectors'
import { everything, fill, uses, type Scope, type Value } from './variables'

/** The maximum number of values that are requested for a variable. */
export const maxValues = 10_000

const maxGetLength = 2000 // of a selector; URLs are limited in size, and the label values API does not accept POST

const fromData = (v: Variable): boolean => v.label !== undefined || v.query !== undefined

/** Returns the options of a variable. The server filters label values by the typed text. */
export async function choices(server: Pick<Server, 'answer'>, v: Variable, scope: Scope, span: Span, typed = '', signal?: AbortSignal): Promise<{ values: string[], truncated: boolean }> {
  if (!fromData(v)) return { values: v.values ?? v.intervals ?? [v.constant ?? v.textbox ?? ''], truncated: false }
  const end = span.end ?? Math.ceil(serverNow())
  const evaluate = async (query: string): Promise<string[]> => {
    const { result } = (await server.answer('query', { query, time: String(end) }, signal, true)).data as { result: { metric: Labels, value?: [number, string] }[] }
    return result.flatMap(s => (v.label === undefined ? s.value?.[1] : s.metric[v.label]) ?? [])
  }
  const label = v.label ?? ''
  let match = v.match === undefined ? '' : fill(v.match, scope)
  if (typed !== '') match = narrow(match, matcher(label, '=~', loosely(typed)))
  if (v.query !== undefined) return { values: sorted(picked(await evaluate(fill(v.query, scope)), v, scope)), truncated: false }
  const params = { start: String(end - span.range), end: String(end), limit: String(maxValues + 1), ...match === '' ? {} : { 'match[]': match } }
  const found = match.length > maxGetLength ? await evaluate(`group by (${JSON.stringify(label)}) (last_over_time(${match}[${span.range}s]))`)
    : (await server.answer(`label/${encodeURIComponent(label)}/values`, params, signal)).data as string[]
  return { values: sorted(picked(found.slice(0, maxValues), v, scope)), truncated: found.length > maxValues }
}

/** Keeps the values that the variable's expression finds something in. */
function picked(found: string[], v: Variable, scope: Scope): string[] {
  if (v.regex === undefined || v.regex === '') return found
  const regex = new RegExp(fill(v.regex, scope))
  return found.flatMap(x => {
    const m = regex.exec(x)
    return m ? m.slice(1).find(g => (g as string | undefined) !== undefined) ?? m[0] : []
  })
}

const order = new Intl.Collator('en', { numeric: true })
const sorted = (values: string[]): string[] => [...new Set(values)].sort((a, b) => order.compare(a, b))

/** What the page shows for a value. */
export const textOf = (v: Variable, value: string): string => value === everything ? 'All' : v.texts?.[value] ?? value

/** Resolves each variable from the URL or its default. A default selection in previous is kept while it exists in the data. */
export async function scopeOf(server: Pick<Server, 'answer'>, variables: Variable[], chosen: (name: string) => string[], span: Span, signal: AbortSignal, previous?: Scope): Promise<Scope> {
  const scope = new Map<string, Value>()
  for (const v of variables) {
    const inURL = v.constant === undefined ? chosen(v.name) : []
    const wanted = inURL.length > 0 ? inURL : v.default ?? []
    const selection = (values: string[]): Value => ({ values, shown: values.map(x => textOf(v, x)), data: fromData(v), all: false })
    if (v.filters) scope.set(v.name, { ...selection(wanted.filter(parseFilter)), filters: true })
    else if (wanted.length > 0 && !wanted.includes(everything) && (inURL.length > 0 || !fromData(v))) scope.set(v.name, selection(wanted))
    else {
      const { values, truncated } = await choices(server, v, scope, span, '', signal)
      const defaults = wanted.filter(x => truncated || values.includes(x))
      if (wanted.includes(everything) || defaults.length === 0 && v.all) scope.set(v.name, allOf(v, values, truncated, scope))
      else if (defaults.length > 0) scope.set(v.name, selection(defaults))
      else scope.set(v.name, selection([...previous?.get(v.name)?.values.filter(x => values.includes(x)) ?? [], ...values].slice(0, 1)))
    }
  }
  return scope
}

/** Returns the value of a variable that is set to All. Without values it has no origin, so that it matches series without the label. */
function allOf(v: Variable, values: string[], truncated: boolean, scope: Scope): Value {
  const value: Value = { values, shown: ['All'], data: fromData(v), all: true, truncated }
  if (v.allValue) value.pattern = fill(v.allValue, scope)
  else if (v.label !== undefined && v.query === undefined && !v.regex && values.length > 0) value.origin = { label: v.label, match: v.match ?? '' }
  return value
}

/** Returns the variables that depend on the named one, directly or indirectly. A variable can only refer to earlier ones. */
export function dependents(variables: Variable[], name: string): Variable[] {
  const found: Variable[] = []
  for (const v of variables) {
    const names = [name, ...found.map(d => d.name)]
    if ([v.match, v.query, v.regex, v.allValue].some(text => names.some(n => uses(text, n)))) found.push(v)
  }
  return found
}
