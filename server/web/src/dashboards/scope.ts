import { useRef } from 'preact/hooks'
import type { Matcher } from '../ownseries'
import { useLoaded } from '../polled'
import { useSession } from '../session'
import type { Span } from '../span'
import { scopeOf } from './choices'
import type { Variable } from './model'
import type { Scope } from './variables'

/** Minimum milliseconds between refreshes: shorter if a variable is set to All or has no values yet. */
const [fastRefresh, slowRefresh] = [5000, 30_000]

function refreshInterval(scope: Scope): number {
  const fromData = [...scope.values()].filter(v => v.data)
  if (fromData.length === 0) return 0
  return fromData.some(v => v.all === true || v.values.length === 0) ? fastRefresh : slowRefresh
}

/** Resolves the variables of a dashboard, and keeps them up to date while the time range is live. It waits while the matchers for all queries are null. */
export function useScope(variables: Variable[], chosen: (name: string) => string[], span: Span, matchers: Matcher[] | null): { scope: Scope | null, error: string } {
  const { server } = useSession()
  const key = JSON.stringify([variables, variables.map(v => chosen(v.name)), span.end, span.from?.time ?? span.range, matchers])
  const current = useRef(span) // its range can grow
  current.current = span

  const load = async (signal: AbortSignal, previous: Scope | null): Promise<Scope> => {
    const filters = (matchers ?? []).map(m => `${m.name}|${m.type}|${m.value}`)
    const next = await scopeOf(server, variables, chosen, current.current, signal, previous ?? undefined, filters)
    const isUnchanged = previous !== null && JSON.stringify([...next]) === JSON.stringify([...previous])
    return isUnchanged ? previous : next // a new object would redraw all panels
  }
  const { data, error } = useLoaded(matchers && load, [key], span.end === null ? refreshInterval : 0)
  return { scope: data, error: error && `Failed to update the variables: ${error}` }
}
