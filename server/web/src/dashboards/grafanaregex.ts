import type { Labels } from '../result'
import { fillRegex, type Scope } from './variables'

/** A value of a variable, and its display name. */
export type Option = [value: string, text: string]

/** Formats a sample as the string that Grafana's query_result matches a regex against. */
export function seriesText({ __name__: name = '', ...labels }: Labels, [time, value]: [number, string]): string {
  return `${name}{${Object.entries(labels).map(([n, v]) => `${n}="${v}"`).join(',')}} ${value} ${Math.round(time * 1000)}`
}

/** Returns the options that a regex in Grafana's syntax extracts from strings. See "Grafana regexes" in the manual page dashboard-format.md. */
export function extract(found: string[], template: string, scope: Scope): Option[] {
  const source = fillRegex(template, scope)
  const [, pattern, flags] = /^\/(.*)\/([a-z]*)$/s.exec(source) ?? []
  if (pattern === undefined && source.startsWith('/')) throw new SyntaxError(`the regex ${source} has no closing slash`)
  const regex = new RegExp(pattern ?? `^${source}$`, flags)
  return found.flatMap((input): Option[] => {
    regex.lastIndex = 0
    const all = regex.global ? [...input.matchAll(regex)] : [regex.exec(input)].filter(m => m !== null)
    const matches = all.slice(0, all.findIndex(m => m[0] === '') + 1 || undefined) // Grafana stops at an empty match
    const [value, text] = ['value', 'text'].map(name => matches.map(m => m.groups?.[name]).find(Boolean))
    const named = value ?? text
    if (named !== undefined) return [[named, text ?? named]]
    return matches.flatMap((m): Option[] => {
      const captured = m.length > 1 ? m[1] : input
      return captured === undefined ? [] : [[captured, captured]]
    })
  })
}
