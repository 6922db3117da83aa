/** Formats a label matcher. The name and the value are quoted, so they can contain any character. */
export const matcher = (name: string, op: string, value: string): string => `${JSON.stringify(name)}${op}${JSON.stringify(value)}`

/** Returns a regular expression for names that contain the typed parts in order: http_total finds http_requests_total. */
export function loosely(typed: string): string {
  const parts = typed.split(/[_:.\s]+/).filter(p => p !== '').map(p => p.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
  return parts.length === 0 ? '.+' : `(?i).*${parts.join('.*')}.*`
}
