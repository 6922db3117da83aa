export interface Search { regex: RegExp, inputs: string[], template?: string }

/** A match and its capture groups, by number and by name. replaced is the input after the replacement with the template. */
export interface Match { captures: (string | undefined)[], groups: Record<string, string | undefined>, replaced: string }

/** Returns the matches in each input: all of them for a global regex, and otherwise the first. */
export const findMatches = ({ regex, inputs, template }: Search): Match[][] => inputs.map(input => {
  const replaced = template === undefined ? input : input.replace(regex, template)
  regex.lastIndex = 0
  return (regex.global ? [...input.matchAll(regex)] : [regex.exec(input)].filter(m => m !== null)).map(m => ({ captures: [...m], groups: { ...m.groups }, replaced }))
})
