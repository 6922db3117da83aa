export interface Search { regex: RegExp, inputs: string[] }

/** A match and its capture groups, by number and by name. */
export interface Match { captures: (string | undefined)[], groups: Record<string, string | undefined> }

/** Returns the matches in each input: all of them for a global regex, and otherwise the first. */
export const findMatches = ({ regex, inputs }: Search): Match[][] => inputs.map(input => {
  regex.lastIndex = 0
  return (regex.global ? [...input.matchAll(regex)] : [regex.exec(input)].filter(m => m !== null)).map(m => ({ captures: [...m], groups: { ...m.groups } }))
})
