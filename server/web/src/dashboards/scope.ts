import { useEffect, useRef, useState } from 'preact/hooks'
import type { Matcher } from '../ownseries'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { Span } from '../span'
import { scopeOf } from './choices'
import type { Variable } from './model'
import type { Scope } from './variables'

/** Minimum milliseconds between refreshes: shorter if a variable is set to All or has no values yet. */
const [fastRefresh, slowRefresh] = [5000, 30_000]
const backoff = 4 // after a slow refresh, wait this many times its duration

/** Resolves the variables of a dashboard, and keeps them up to date while the time range is live. It waits while the matchers for all queries are null. */
export function useScope(variables: Variable[], chosen: (name: string) => string[], span: Span, matchers: Matcher[] | null): { scope: Scope | null, error: string } {
  const session = useSession()
  const [scope, setScope] = useState<Scope | null>(null)
  const [error, setError] = useState('')
  const key = JSON.stringify([variables, variables.map(v => chosen(v.name)), span.end, span.from?.time ?? span.range, matchers])
  const current = useRef(span) // its range can grow
  current.current = span
  useEffect(() => {
    if (!matchers) return undefined
    const filters = matchers.map(m => `${m.name}|${m.type}|${m.value}`)
    const abort = new AbortController()
    let timer = 0
    let last: Scope | undefined
    const refresh = async (): Promise<void> => {
      const started = performance.now()
      try {
        if (!last || !document.hidden) {
          const next = await scopeOf(session.server, variables, chosen, current.current, abort.signal, last, filters)
          if (abort.signal.aborted) return
          if (!last || JSON.stringify([...next]) !== JSON.stringify([...last])) setScope(next)
          last = next
          setError('')
        }
      } catch (e) {
        if (abort.signal.aborted) return
        session.judge(e)
        setError(`Failed to update the variables: ${errorMessage(e)}`)
      }
      const fromData = [...last?.values() ?? []].filter(v => v.data)
      if (span.end !== null || session.denied || last && fromData.length === 0) return
      const wait = fromData.some(v => v.all === true || v.values.length === 0) ? fastRefresh : slowRefresh
      timer = setTimeout(() => void refresh(), Math.max(wait, backoff * (performance.now() - started)))
    }
    void refresh()
    return () => {
      clearTimeout(timer)
      abort.abort()
    }
  }, [key, session.denied])
  return { scope, error }
}
