import type { Labels } from './result'

type Matches = (labels: Labels, ...more: string[]) => boolean

/** Removes the quotes from a word. Within them, a backslash escapes a quote or a backslash. */
const unquote = (word: string): string => word.replace(/"((?:[^"\\]|\\.)*)"?/g, (_, text: string) => text.replace(/\\(["\\])/g, '$1'))

/**
 * Returns a test for items whose label values or other strings contain every word of a search. name=value requires that exact label.
 * A search that equals one of the other strings always matches, so that a link finds a name with quotes or an equals sign.
 */
export function labelFilter(search: string): Matches {
  const words = (search.toLowerCase().match(/[^\s"]*"(?:[^"\\]|\\.)*"|\S+/g) ?? []).map((w): Matches => {
    const [text = '', value] = unquote(w).split(/=(.*)/s)
    if (value !== undefined) return labels => Object.entries(labels).some(([n, v]) => n.toLowerCase() === text && v.toLowerCase() === value)
    return (labels, ...more) => Object.values(labels).some(v => v.toLowerCase().includes(text)) || more.some(m => m.toLowerCase().includes(text))
  })
  return (labels, ...more) => more.includes(search) || words.every(matches => matches(labels, ...more))
}
