import { useEffect } from 'preact/hooks'
import { serverNow } from '../clock'
import { seconds } from '../format'
import type { Polled } from '../polled'
import { ServerError } from '../server'
import { useSession } from '../session'
import type { Action } from '../action'
import type { FormDraft } from './formdraft'
import { silencesOf, type Silence, type Silences } from './silences'

/** The fields of a request for a silence, other than its matchers. */
interface Request { startsAt: string, duration: string, createdBy: string, comment: string }

/** A request whose outcome is unknown. A form must remove it from its draft when a field changes. */
export interface Attempt {
  request: Request
  sentAt: number // Unix seconds
  earlierIds: string[] // of the silences that looked like the requested one before it was sent
}

const maxRetryAge = 300 // seconds

const lengthOf = (request: Request): number => seconds(request.duration) ?? 0

const looksLike = (request: Request) => (silence: Silence): boolean =>
  silence.comment === request.comment && Date.parse(silence.endsAt) === Date.parse(request.startsAt) + 1000 * lengthOf(request)

/** Reports whether every Alertmanager lists the silence of an attempt. */
export function hasAppeared({ request, earlierIds }: Attempt, all: Silences | null): boolean {
  const managers = all?.alertmanagers ?? []
  return managers.length > 0 && managers.every(m => silencesOf(m).filter(looksLike(request)).some(s => !earlierIds.includes(s.id)))
}

/**
 * Returns the attempt for a request. A retry repeats the times of the previous attempt, by which the server recognizes it, unless
 * that would noticeably shorten the silence.
 */
export function nextAttempt(previous: Attempt | null, request: Request, all: Silences | null, now: number): Attempt {
  if (previous && now - previous.sentAt < Math.min(maxRetryAge, lengthOf(request) / 2)) return previous

  const earlier = (all?.alertmanagers ?? []).flatMap(silencesOf).filter(looksLike(request))
  return { request, sentAt: now, earlierIds: earlier.map(s => s.id) }
}

/**
 * Returns the function that creates the silence of a form. When the silence exists, the form is reset and done is called, even if
 * the request has timed out and the silence appears later.
 */
export function useNewSilence<T extends { attempt: Attempt | null }>(form: FormDraft<T>, action: Action, silences: Polled<Silences>, done?: () => void): (request: Request) => Promise<void> {
  const { server } = useSession()
  const finish = (): void => {
    form.discard()
    done?.()
  }

  const { attempt } = form.value
  const isLate = attempt !== null && action.running === null && hasAppeared(attempt, silences.data)
  useEffect(() => {
    if (!isLate) return
    action.clear()
    finish()
  }, [isLate])

  return async request => {
    const next = nextAttempt(form.latest().attempt, request, silences.data, serverNow())
    form.change(old => ({ ...old, attempt: next }))
    const sent = form.latest()
    try {
      await server.change('POST', 'silences', next.request)
    } catch (e) {
      const isRejected = e instanceof ServerError && e.status === 400
      if (isRejected) form.change(old => ({ ...old, attempt: null }))
      throw e
    }
    if (!form.editsSince(sent)) finish()
  }
}
