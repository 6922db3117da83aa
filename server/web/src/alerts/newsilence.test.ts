import { expect, test } from 'vitest'
import { hasAppeared, nextAttempt } from './newsilence'
import type { Silence, Silences } from './silences'

const request = { startsAt: '2030-01-01T00:00:00Z', duration: '2h', createdBy: 'ann', comment: 'deploy' }
const later = { ...request, startsAt: '2030-01-01T00:01:00Z' }
const silence = { id: 'new', matchers: [], endsAt: '2030-01-01T02:00:00.000Z', createdBy: 'ann', comment: 'deploy' }
const listing = (...managers: Silence[][]): Silences => ({ externalLabels: {}, alertmanagers: managers.map(silences => ({ url: '', unreachable: false, silences })) })

test('a retry repeats the request, unless much of the silence would already be over', () => {
  const first = nextAttempt(null, request, null, 0)
  expect(nextAttempt(first, later, null, 60).request).toBe(request)
  expect(nextAttempt(first, later, null, 600).request).toBe(later)
  expect(nextAttempt(first, { ...later, duration: '1m' }, null, 60).request.startsAt).toBe(later.startsAt)
})

test('a silence has appeared only if it is new, and in every Alertmanager', () => {
  const earlier = { ...silence, id: 'for another host' }
  const attempt = nextAttempt(null, request, listing([earlier]), 0)
  expect(hasAppeared(attempt, listing([earlier, silence]))).toBe(true)
  for (const all of [null, listing([earlier]), listing([silence], []), listing([{ ...silence, comment: 'other' }])]) expect(hasAppeared(attempt, all)).toBe(false)
})
