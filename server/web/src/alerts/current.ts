import { useMemo } from 'preact/hooks'
import { usePolled, type Polled } from '../polled'
import { useServer } from '../ruleview'
import type { Params } from '../server'

/** Sends one request. Unlike usePolled, it never returns the data of earlier parameters, which would be the preview of another rule. */
export function useCurrent<T>(path: string, params: Params): Polled<T> {
  const polled = usePolled<T>(path, params, 0)
  const previous = useMemo(() => polled.data, [JSON.stringify([path, params, useServer().ruleView])])
  return polled.data === previous ? { ...polled, data: null, at: 0 } : polled
}
