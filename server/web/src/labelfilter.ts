import type { Labels } from './result'

type Matches = (labels: Labels, ...more: string[]) => boolean

/** Returns a test for items whose label values or other strings contain every word of a search. name=value requires that exact label. */
export function labelFilter(search: string): Matches {
  const words = (search.toLowerCase().match(/\S*"[^"]*"|\S+/g) ?? []).map((w): Matches => {
    const [text = '', value] = w.replaceAll('"', '').split(/=(.*)/s)
    if (value !== undefined) return labels => Object.entries(labels).some(([n, v]) => n.toLowerCase() === text && v.toLowerCase() === value)
    return (labels, ...more) => Object.values(labels).some(v => v.toLowerCase().includes(text)) || more.some(m => m.toLowerCase().includes(text))
  })
  return (labels, ...more) => words.every(matches => matches(labels, ...more))
}
