import { serverNow } from '../clock'
import { defaultInterval } from '../interval'
import { loosely, matcher } from '../matchers'
import type { Labels } from '../result'
import { labelValuesPath, type Server } from '../server'
import { stepOf, type Span } from '../span'
import { extract, seriesText, type Option } from './grafanaregex'
import type { Variable } from './model'
import { natural } from './order'
import { search } from './search'
import { narrow, parseFilter, withFilters } from './selectors'
import { everything, fill, uses, withTimes, type Scope, type Value } from './variables'

/** The maximum number of values that are requested for a variable. */
export const maxValues = 10_000

const maxGetLength = 2000 // of a selector; URLs are limited in size, and the label values API does not accept POST

const fromData = (v: Variable): boolean => v.label !== undefined || v.query !== undefined

/** The options of a variable: the display name of each value, in display order. */
export interface Choices { options: ReadonlyMap<string, string>, truncated: boolean }

/** The result of an instant query: a vector, or a scalar or string. */
type Instant = { resultType: 'vector', result: { metric: Labels, value?: [number, string] }[] } | { resultType: 'scalar' | 'string', result: [number, string] }

/** Returns the strings that the regex of a variable is applied to. */
function stringsOf(data: Instant, v: Variable): string[] {
  if (data.resultType !== 'vector') return [data.result[1]]
  return data.result.flatMap(({ metric, value }) => (v.label !== undefined ? metric[v.label] : v.grafanaRegex ? value && seriesText(metric, value) : value?.[1]) ?? [])
}

/** The entry of a scope with the ad hoc filters that the user cannot remove. They also apply to the values of labels. */
const fixedFilters = '__filters'

/** Returns the options of a variable. The server filters label values by the typed text. */
export async function choices(server: Pick<Server, 'answer'>, v: Variable, earlier: Scope, span: Span, typed = '', signal?: AbortSignal): Promise<Choices> {
  if (!fromData(v)) return { options: new Map((v.values ?? v.intervals ?? [v.constant ?? v.textbox ?? '']).map(x => [x, textOf(v, x)])), truncated: false }
  const end = span.end ?? Math.ceil(serverNow())
  const scope = withTimes(earlier, span, stepOf(span, undefined, defaultInterval), defaultInterval, end)
  const evaluate = async (query: string): Promise<string[]> => stringsOf((await server.answer('query', { query, time: String(end) }, signal, true)).data as Instant, v)
  const label = v.label ?? ''
  let match = v.match === undefined ? '' : withFilters(fill(v.match, scope), scope.get(fixedFilters)?.values ?? [])
  if (typed !== '') match = narrow(match, matcher(label, '=~', loosely(typed)))
  if (v.query !== undefined) return { options: await optionsOf(await evaluate(fill(v.query, scope)), v, scope, signal), truncated: false }
  const params = { start: String(end - span.range), end: String(end), limit: String(maxValues + 1), ...match === '' ? {} : { 'match[]': match } }
  const found = match.length > maxGetLength ? await evaluate(`group by (${JSON.stringify(label)}) (last_over_time(${match}[${span.range}s]))`)
    : (await server.answer(labelValuesPath(label), params, signal)).data as string[]
  return { options: await optionsOf(found.slice(0, maxValues), v, scope, signal), truncated: found.length > maxValues }
}

/** Returns the options that the variable's regex extracts from some values. */
async function picked(found: string[], v: Variable, scope: Scope, signal?: AbortSignal): Promise<Option[]> {
  if (v.grafanaRegex) return extract(found, v.grafanaRegex, scope, signal)
  const values = !v.regex ? found : (await search({ regex: new RegExp(fill(v.regex, scope)), inputs: found }, signal)).flat()
    .flatMap(({ captures }) => captures.slice(1).find(c => c !== undefined) ?? captures[0] ?? [])
  return values.map(x => [x, x])
}

/** Applies the regex of a variable, and sorts the options. The first occurrence of a value determines its display name. */
async function optionsOf(found: string[], v: Variable, scope: Scope, signal?: AbortSignal): Promise<Choices['options']> {
  try {
    const texts = new Map<string, string>()
    for (const [value, text] of await picked(found, v, scope, signal)) if (!texts.has(value)) texts.set(value, text)
    const options = [...texts]
    if (v.sort !== 'query') options.sort((a, b) => (v.sort === 'descending' ? -1 : 1) * natural.compare(a[1], b[1]))
    return new Map(options.map(([value, text]) => [value, v.texts?.[value] ?? text]))
  } catch (e) {
    throw e instanceof SyntaxError ? new Error(`variable ${v.name}: ${e.message}`, { cause: e }) : e
  }
}

/** Returns the display name of a value. */
export const textOf = (v: Variable, value: string, options?: Choices['options']): string => value === everything ? 'All' : options?.get(value) ?? v.texts?.[value] ?? value

/** Resolves each variable from the URL or its default. A default selection in previous is kept while it exists in the data. */
export async function scopeOf(server: Pick<Server, 'answer'>, variables: Variable[], chosen: (name: string) => string[], span: Span, signal: AbortSignal, previous?: Scope, filters: string[] = []): Promise<Scope> {
  const scope = new Map<string, Value>()
  if (filters.length > 0) scope.set(fixedFilters, { values: filters, shown: [], filters: true })
  for (const v of variables) {
    const inURL = v.constant === undefined ? chosen(v.name) : []
    const wanted = inURL.length > 0 ? inURL : v.default ?? []
    const explicit = wanted.length > 0 && !wanted.includes(everything) && (inURL.length > 0 || !fromData(v))
    const maybeAll = v.all === true && inURL.join() === 'All' // older links of Grafana name the option by its text
    const { options, truncated } = v.filters || explicit && !maybeAll && !v.grafanaRegex?.includes('(?<text>') ? { options: new Map<string, string>(), truncated: false }
      : await choices(server, v, scope, span, '', signal)
    const selection = (values: string[]): Value => ({ values, shown: values.map(x => textOf(v, x, options)), data: fromData(v), all: false, authored: values.every(x => (v.values ?? [v.constant ?? v.textbox]).includes(x)) })
    const defaults = wanted.filter(x => explicit || truncated || options.has(x))
    if (v.filters) scope.set(v.name, { ...selection(wanted.filter(parseFilter)), filters: true })
    else if (wanted.includes(everything) || defaults.length === 0 && v.all || maybeAll && !options.has('All')) scope.set(v.name, allOf(v, { options, truncated }, scope))
    else if (defaults.length > 0) scope.set(v.name, selection(defaults))
    else scope.set(v.name, selection([...previous?.get(v.name)?.values.filter(x => options.has(x)) ?? [], ...options.keys()].slice(0, 1)))
  }
  return scope
}

/** Returns the value of a variable that is set to All. Without values it has no origin, so that it matches series without the label. */
function allOf(v: Variable, { options, truncated }: Choices, scope: Scope): Value {
  const value: Value = { values: [...options.keys()], shown: ['All'], texts: [...options.values()], data: fromData(v), all: true, truncated }
  if (v.allValue) value.pattern = fill(v.allValue, scope)
  else if (v.label !== undefined && v.query === undefined && !v.regex && !v.grafanaRegex && options.size > 0) value.origin = { label: v.label, match: v.match ?? '' }
  return value
}

/** Returns the variables that depend on the named one, directly or indirectly. A variable can only refer to earlier ones. */
export function dependents(variables: Variable[], name: string): Variable[] {
  const found: Variable[] = []
  for (const v of variables) {
    const names = [name, ...found.map(d => d.name)]
    if ([v.match, v.query, v.regex, v.grafanaRegex, v.allValue].some(text => names.some(n => uses(text, n)))) found.push(v)
  }
  return found
}
