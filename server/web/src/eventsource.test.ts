import { expect, test } from 'vitest'
import { stepTimes } from './calendar'
import { alertSource, captionOf, joined, loadEvents, type Event } from './eventsource'
import type { Labels } from './result'

const restart = (at: number, labels: Labels): Event => ({ at, what: 'restart', labels, bad: false })

test('simultaneous events are merged and name their services', () => {
  const many = Array.from({ length: 7 }, (_, i) => restart(2, { job: `j${i}`, pod: `p${i}` }))
  const events = joined([restart(1, { job: 'a', service: 'cart' }), restart(1, { job: 'a', service: 'search' }), ...many, restart(3, {})])
  expect(events.map(captionOf)).toEqual(['restart cart, search', 'restart j0, j1, j2, j3, j4 and 2 more', 'restart'])
  expect(events[1]).toMatchObject({ varying: ['job', 'pod'], labels: { pod: 'p0 and 6 more' } })
})

test.each([-14400, 0, 30, 3000])('an alert that starts %d seconds after the last whole step is listed once', async offset => {
  const lastStep = 1_700_006_400
  const answer = (_: string, params: unknown) => {
    const { start, end, step } = params as Record<string, string>
    const values = stepTimes(Math.max(Number(start), lastStep + offset), Number(end), Number(step)).map(t => [t, '1'])
    return Promise.resolve({ status: 'success', data: { result: [{ metric: {}, values }] } })
  }
  const events = await loadEvents({ answer }, alertSource('ALERTS'), { range: 90 * 86400, end: lastStep + 3600 }, new AbortController().signal)
  expect(events.map(e => e.at)).toEqual([lastStep + offset])
})
