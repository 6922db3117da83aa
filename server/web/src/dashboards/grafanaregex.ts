import type { Labels } from '../result'
import { search } from './search'
import { fillRegex, type Scope } from './variables'

/** A value of a variable, and its display name. */
export type Option = [value: string, text: string]

/** Formats a sample as the string that Grafana's query_result matches a regex against. */
export function seriesText({ __name__: name = '', ...labels }: Labels, [time, value]: [number, string]): string {
  return `${name}{${Object.entries(labels).map(([n, v]) => `${n}="${v}"`).join(',')}} ${value} ${Math.round(time * 1000)}`
}

/** Returns the options that a regex in Grafana's syntax extracts from strings. See "Grafana regexes" in the manual page dashboard-format.md. */
export async function extract(found: string[], template: string, scope: Scope, signal?: AbortSignal): Promise<Option[]> {
  const source = fillRegex(template, scope)
  const [, pattern, flags] = /^\/(.*)\/([a-z]*)$/s.exec(source) ?? []
  if (pattern === undefined && source.startsWith('/')) throw new SyntaxError(`the regex ${source} has no closing slash`)
  const regex = new RegExp(pattern ?? `^${source}$`, flags)
  return (await search({ regex, inputs: found }, signal)).flatMap((all, i): Option[] => {
    const matches = all.slice(0, all.findIndex(m => m.captures[0] === '') + 1 || undefined) // Grafana stops at an empty match
    const [value, text] = ['value', 'text'].map(name => matches.map(m => m.groups[name]).find(Boolean))
    const named = value ?? text
    if (named !== undefined) return [[named, text ?? named]]
    return matches.flatMap(({ captures }): Option[] => {
      const captured = captures.length > 1 ? captures[1] : found[i]
      return captured === undefined ? [] : [[captured, captured]]
    })
  })
}
