import { duration, seconds } from '../format'
import { spanStart, type Span } from '../span'
import { widenAll, withFilters, type Origin } from './selectors'

/** What a variable stands for. */
export interface Value {
  values: string[]
  shown: string[] // the same, as the page shows them
  texts?: string[] // the display name of each value if shown is All
  data?: boolean // they came from data: texts, and no patterns
  all?: boolean // they are all that there are
  pattern?: string // stands for all values
  origin?: Origin // set if the values are all values of a label
  truncated?: boolean // All has more values than are listed
  filters?: boolean // the values are ad hoc filters
  authored?: boolean // the values are written in the dashboard, so they come neither from data nor from a crafted link
}

export type Scope = ReadonlyMap<string, Value>

/** How the address and a variable's default name the choice All. */
export const everything = '$__all'

const named = /\$(?:\{(\w+)(?::(\w+))?\}|(\w+))/y
const special = /[\\.+*?()[\]{}^$|]/g

/** Substitutes variables in a PromQL query. See "Variables in queries" in the manual page dashboard-format.md. */
export function fill(template: string, scope: Scope): string {
  const query = widenAll(template, name => scope.get(name)?.origin)
  let out = ''
  let quote = '' // the one that is open
  let compares = false // texts, and no patterns
  for (let i = 0; i < query.length;) {
    const c = query.charAt(i)
    if (c === '$') {
      named.lastIndex = i
      const [whole = '', braced, format, bare] = named.exec(query) ?? []
      const value = scope.get(braced ?? bare ?? '')
      if (value) {
        const alone = /[=!]~\s*.$/.test(out.slice(-20)) && out.endsWith(quote) && query.charAt(i + whole.length) === quote
        out += quote === '' ? outside(value) : quoted(inside(value, !compares, format === 'regex', alone), quote)
        i += whole.length
        continue
      }
    } else if (quote === '' && c === '#') {
      const end = query.indexOf('\n', i)
      out += query.slice(i, end < 0 ? undefined : end)
      if (end < 0) break
      i = end
      continue
    } else if (quote === '' && /["'`]/.test(c)) {
      quote = c
      compares = /(^|[^=~<>])!?=\s*$/.test(out)
    } else if (c === quote) quote = ''
    else if (c === '\\' && quote !== '' && quote !== '`') out += query.charAt(i++)
    out += query.charAt(i++)
  }
  return out
}

/** Returns the query that a panel or annotation runs: its expression with variables and ad hoc filters. */
export const queryOf = (expr: string, scope: Scope): string =>
  withFilters(fill(expr, scope), [...scope.values()].flatMap(v => v.filters ? v.values : []))

const outside = (v: Value): string => v.pattern ?? v.values.join(',')

/** If a variable is alone in a matcher, its values have no parentheses, so that the server looks them up without compiling a regex. */
function inside(v: Value, pattern: boolean, regex: boolean, alone = false): string {
  if (v.pattern !== undefined) return v.pattern
  const texts = pattern && v.data || regex ? v.values.map(x => x.replace(special, '\\$&')) : v.values
  return texts.length > 1 && !alone ? `(${texts.join('|')})` : texts.join('|')
}

const quoted = (text: string, quote: string): string => quote === '`' ? text : text.replace(/\\/g, '\\\\').replaceAll(quote, `\\${quote}`).replaceAll('\n', '\\n')

const everywhere = /\$(?:\{(\w+)(?::\w+)?\}|(\w+))/g

/** Replaces the variables in a title or text with their display values. */
export const interpolate = (text: string, scope: Scope): string =>
  text.replace(everywhere, (whole, braced?: string, bare?: string) => scope.get(braced ?? bare ?? '')?.shown.join(' + ') ?? whole)

/** Substitutes variables in a regex in Grafana's syntax. Values are literal strings, except with the formats raw and pipe. */
export const fillRegex = (regex: string, scope: Scope): string =>
  regex.replace(new RegExp(named, 'g'), (whole, braced?: string, format?: string, bare?: string) => {
    const value = scope.get(braced ?? bare ?? '')
    if (!value) return whole
    return format === 'raw' || format === 'pipe' ? value.pattern ?? value.values.join('|') : inside(value, true, true).replace(/^\//, '\\/')
  })

/** Substitutes variables in a URL. Values are encoded, except for the port of a host, and a base URL that the dashboard defines. */
export const address = (url: string, scope: Scope): string =>
  url.replace(everywhere, (whole, braced: string | undefined, bare: string | undefined, offset: number) => {
    const value = scope.get(braced ?? bare ?? '')
    if (!value) return whole
    if (offset === 0 && value.authored) return value.values.join(',')

    const encoded = (value.pattern === undefined ? value.values : [everything]).map(encodeURIComponent).join(',')
    const isHost = /^https?:\/\/[^/?#]*$/.test(url.slice(0, offset))
    return isHost ? encoded.replace(/%3A(?=\d+$)/, ':') : encoded
  })

/**
 * Replaces the variables of a Markdown text by plain words, and returns the functions that substitute those after parsing. A value
 * therefore never becomes markup.
 */
export function markdownWith(template: string, scope: Scope): { text: string, expand: (text: string) => string, leads: (url: string) => string } {
  const references: string[] = []
  const text = template.replace(everywhere, (whole, braced?: string, bare?: string) => {
    if (!scope.has(braced ?? bare ?? '')) return whole
    if (!references.includes(whole)) references.push(whole)
    return `strandlinevariable${references.indexOf(whole)}x`
  })

  const restore = (part: string): string => part.replace(/strandlinevariable(\d+)x/g, (word, index: string) => references[Number(index)] ?? word)
  return { text, expand: part => interpolate(restore(part), scope), leads: url => address(restore(url), scope) }
}

/** Replaces the references to a variable by those to another name. */
export const withRenamed = (text: string, from: string, to: string): string =>
  text.replace(everywhere, (whole, braced?: string, bare?: string) => (braced ?? bare) === from ? whole.replace(from, to) : whole)

/** Reports whether a text depends on a variable. */
export const uses = (text: string | undefined, name: string): boolean =>
  [...(text ?? '').matchAll(everywhere)].some(([, braced, bare]) => (braced ?? bare) === name)

const one = (value: string): Value => ({ values: [value], shown: [value] })

/** Adds the variables that are always there. Intervals that say auto become what they stand for. */
export function withTimes(scope: Scope, span: Span, step: number, interval: number, now: number): Scope {
  const to = span.end ?? now
  const rate = duration(Math.max(step + interval, 4 * interval))
  const all = new Map([...scope].map(([name, v]) => [name, v.values[0] === 'auto' && !v.data ? { ...v, values: [rate] } : v]))
  const more: Record<string, string> = {
    interval: duration(step), rate_interval: rate, range: duration(span.range),
    interval_ms: String(step * 1000), range_s: String(span.range), range_ms: String(span.range * 1000),
    from: String(Math.round(spanStart(span, to) * 1000)), to: String(Math.round(to * 1000)),
  }
  for (const [name, value] of Object.entries(more)) all.set(`__${name}`, one(value))
  return all
}

/** The seconds of a duration of a dashboard, or another number. */
export const secondsOr = (text: string | undefined, other: number): number => seconds(text ?? '') ?? other
