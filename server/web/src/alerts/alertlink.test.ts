import { expect, test } from 'vitest'
import { alertPageOf } from './alertlink'
import { parseView } from './state'

const now = 1_800_000_000
const link = (params: Record<string, string>): URL => new URL(`http://page/graph?${new URLSearchParams({ 'g0.expr': 'a > 1', ...params }).toString()}`)

test('the link of a notification opens the page of its alert at the time when it fired', () => {
  const since = now - 86400
  const address = alertPageOf(link({ since: String(since), alert: '{"alertname":"A"}', series: '{"pod":"a"}' }), now)
  expect(parseView(new URL(`http://page/${address ?? ''}`))).toMatchObject({ alert: '{"pod":"a","alertname":"A"}', expr: 'a > 1', range: 3600, end: since + 2700 })
})

test('a link of an earlier version or a truncated link stays in Explore', () => {
  expect(alertPageOf(link({ since: '1', series: '{"pod":"a"}' }), now)).toBeNull()
  expect(alertPageOf(link({ since: '1', alert: '{"alertname":"A"}', series: '{"pod' }), now)).toBeNull()
})
