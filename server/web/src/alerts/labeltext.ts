import type { Labels } from '../result'
import { isEquality, parseMatchers } from './silences'

export const labelHelp = 'Enter each label once, such as: team=shop env=prod. Put quotes around a value with spaces or punctuation: owner="Ann Lee".'

/** Parses labels that are separated by spaces or commas. It returns null for any text that has another possible meaning. */
export function parseLabels(text: string): Labels | null {
  const matchers = parseMatchers(text)
  return matchers?.every(isEquality) ? Object.fromEntries(matchers.map(m => [m.name, m.value])) : null
}

/** Formats labels for parseLabels. */
export const labelText = (labels: Labels): string =>
  Object.entries(labels).map(([name, value]) => `${name}=${/^[\w./:-]+$/.test(value) ? value : JSON.stringify(value)}`).join(', ')
