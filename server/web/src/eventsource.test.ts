import { expect, test } from 'vitest'
import { captionOf, joined, type Event } from './eventsource'
import type { Labels } from './result'

const restart = (at: number, labels: Labels): Event => ({ at, what: 'restart', labels, bad: false })

test('simultaneous events are merged and name their services', () => {
  const many = Array.from({ length: 7 }, (_, i) => restart(2, { job: `j${i}`, pod: `p${i}` }))
  const events = joined([restart(1, { job: 'a', service: 'cart' }), restart(1, { job: 'a', service: 'search' }), ...many, restart(3, {})])
  expect(events.map(captionOf)).toEqual(['restart cart, search', 'restart j0, j1, j2, j3, j4 and 2 more', 'restart'])
  expect(events[1]).toMatchObject({ varying: ['job', 'pod'], labels: { pod: 'p0 and 6 more' } })
})
