import { useVariant } from './embedded'
import { matcher } from './matchers'
import { usePolled } from './polled'

export interface Matcher { name: string, type: string, value: string }

/**
 * Returns the matchers that select only this installation's own metrics, or null until they are known. The list is empty
 * if they are not required, or if the server cannot distinguish its metrics from others.
 */
export function useOwnMatchers(required = true): Matcher[] | null {
  const { full, embedded } = useVariant()
  const { data, error } = usePolled<Matcher[]>(required && full ? 'status/own_series' : '', {}, 60_000)
  return data ?? (!required || embedded || error !== '' ? [] : null)
}

/** Returns the same matchers for use between the braces of a selector, or "" until they are known. */
export function useOwnSelector(): string {
  const matchers = useOwnMatchers()
  return matchers?.length === 0 ? 'job="strandline"' : matchers?.map(m => matcher(m.name, m.type, m.value)).join(',') ?? ''
}
