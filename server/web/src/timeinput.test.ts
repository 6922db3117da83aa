import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { runsOf, stepTimes, tickTimes } from './calendar'
import { ticks } from './plot'
import { prefer } from './preferences'
import { parseSpan, pausedAt, putSpan, spanFrom, spanStart, type Span } from './span'
import { formatRange, parseRange, shiftSpan, zoomSpan } from './timeinput'

const unix = (iso: string): number => Date.parse(iso) / 1000
const now = unix('2026-12-01T12:00:00Z')
const live = { range: 900, end: null }

beforeAll(() => {
  vi.stubGlobal('document', { documentElement: { dataset: {} } })
  prefer({ theme: '', zone: 'Europe/Berlin' })
})
afterAll(() => {
  prefer({ theme: '', zone: '' })
  vi.unstubAllGlobals()
})

test.each([
  '2026-03-01 15:30', '2026/03/01 15:30:00', '2026-03-01 15:30:00,123', '2026-03-01T14:30:00.5Z', '"2026-03-01T09:30:00-05:00"', '2026-03-01 14:30:00 +0000 UTC',
  '2026-03-01 14:30 UTC', 'Sun, 01 Mar 2026 14:30:00 GMT', '1772375400', '1772375400.25', '1772375400123', '1772375400123456', '1772375400123456789',
])('%s is accepted', text => {
  expect(parseRange('2026-03-01', text, live, now)).toEqual({ range: 15.5 * 3600, end: unix('2026-03-01T14:30:00Z') })
})

test.each(['', 'yesterday', 'now-', 'now-6x', '2026-02-30 10:00', '2026-03-01 25:00', '2026-03-01 10:00 CST', '12'])('%j is rejected', text => {
  expect(parseRange(text, 'now', live, now)).toMatch(/^From is not a valid time/)
})

test('relative times', () => {
  expect(parseRange('now - 6h', 'now', live, now)).toEqual({ range: 6 * 3600, end: null })
  expect(parseRange('now-2h', 'now-1h', live, now)).toEqual({ range: 3600, end: now - 3600 })
  expect(parseRange('now-1d/d', 'now-1d/d', live, now)).toEqual({ range: 86400, end: unix('2026-11-30T23:00:00Z') })
  expect(parseRange('now', 'now-1h', live, now)).toMatch(/before To/)
})

test.each(['2026-10-25T00:10:00Z', '2026-10-25T01:10:00Z'])('editing %s in the repeated hour keeps its UTC offset', iso => {
  const span = { range: 3600, end: unix(iso) }
  const [from, to] = formatRange(span)
  expect(to).toBe('2026-10-25 02:10:00')
  expect(parseRange(from, '2026-10-25 02:50:00', span, now)).toEqual({ range: 6000, end: span.end + 2400 })
})

test('a time in the skipped hour moves forward', () => {
  expect(parseRange('2026-03-29', '2026-03-29 02:30', live, now)).toMatchObject({ end: unix('2026-03-29T01:30:00Z') })
})

test('shifting and zooming stop at the current time', () => {
  expect(shiftSpan(live, -0.5, now)).toEqual({ range: 900, end: now - 450 })
  expect(shiftSpan({ range: 900, end: now - 400 }, 0.5, now)).toEqual(live)
  expect(zoomSpan({ range: 900, end: now - 1000 }, 2, now)).toEqual({ range: 1800, end: now - 550 })
  expect(zoomSpan({ range: 900, end: now - 100 }, 2, now)).toEqual({ range: 1800, end: null })
})

test.each([
  ['now-6M', '2026-06-01T11:00:00Z'], ['now/w', '2026-11-29T23:00:00Z'], ['now/M', '2026-11-30T23:00:00Z'], ['now-1M/M', '2026-10-31T23:00:00Z'], ['now/y', '2025-12-31T23:00:00Z'],
])('%s is %s', (text, iso) => {
  expect(parseRange(text, 'now', live, now)).toMatchObject({ range: now - unix(iso), end: null })
})

test('a rounded start stays in place until its period ends', () => {
  const midnight = unix('2026-11-30T23:00:00Z')
  const startAfter = (seconds: number): number => spanStart(spanFrom('now/d', midnight + seconds) ?? live, midnight + seconds) - midnight
  expect([0, 3, 4321, 86399, 86401].map(startAfter)).toEqual([0, 0, 0, 0, 86400])
})

test('a rounded start is kept in the address until the range changes', () => {
  const today = spanFrom('now/d', now + 7) ?? live
  const address = (span: Span): string => {
    const p = new URLSearchParams('range=5m&from=now/w')
    putSpan(p, span)
    return decodeURIComponent(p.toString())
  }
  expect([today, { ...today, range: 900 }, pausedAt(today, now + 7)].map(address)).toEqual(['from=now/d', 'range=15m', `range=13h7s&from=now/d&end=${now + 7}`])
})

test('a paused range stays fixed, and returns to its rounded start when it is resumed', () => {
  const p = new URLSearchParams()
  putSpan(p, pausedAt(spanFrom('now/d', now) ?? live, now))
  const paused = parseSpan(p)
  expect([spanStart(paused, now), paused.end]).toEqual([unix('2026-11-30T23:00:00Z'), now])
  putSpan(p, { ...paused, end: null })
  expect(decodeURIComponent(p.toString())).toBe('from=now/d')
})

test.each([
  ['now-1d/d', '2026-03-29T22:30:00Z', '2026-03-28T23:00:00Z'], // after a day of 23 hours
  ['now-1d/d', '2026-10-25T22:30:00Z', '2026-10-23T22:00:00Z'], // on a day of 25 hours
  ['now-1w/w', '2026-03-29T22:30:00Z', '2026-03-22T23:00:00Z'],
  ['now-1y/y', '2028-12-31T12:00:00Z', '2026-12-31T23:00:00Z'], // in a year of 366 days
])('%s at %s is %s', (text, at, want) => {
  expect(spanFrom(text, unix(at))?.from?.time).toBe(unix(want))
})

test.each([
  ['2026-10-25T00:30+02:00', '2026-10-26T13:00+01:00', 0.5, ['2026-10-25T12:00+01:00', '2026-10-26T00:00+01:00', '2026-10-26T12:00+01:00']],
  ['2026-03-29T11:00+02:00', '2026-03-30T01:00+02:00', 0.5, ['2026-03-29T12:00+02:00', '2026-03-30T00:00+02:00']],
  ['2026-10-24T12:00+02:00', '2026-10-26T12:00+01:00', 1, ['2026-10-25T00:00+02:00', '2026-10-26T00:00+01:00']],
  ['2026-10-01T00:00+02:00', '2027-02-01T00:00+01:00', 90, ['2026-10-01T00:00+02:00', '2027-01-01T00:00+01:00']],
  ['2026-06-01T23:30+02:00', '2026-06-02T01:30+02:00', 1 / 24, ['2026-06-02T00:00+02:00', '2026-06-02T01:00+02:00']],
])('the axis from %s to %s has round ticks, and dates at midnight', (from, to, days, want) => {
  const times = tickTimes(unix(from), unix(to), days * 86400)
  expect(times).toEqual(want.map(unix))
  expect(ticks(null, times, 0, 72, days * 86400).map(label => !label.includes(':'))).toEqual(want.map(t => t.includes('T00:00')))
})

test('daily steps stay at local midnight when daylight saving time ends', () => {
  const times = stepTimes(unix('2026-10-23T12:00:00Z'), unix('2026-10-26T12:00:00Z'), 86400, true)
  expect(runsOf(times, 86400)).toEqual([['2026-10-23T22:00:00Z', '2026-10-24T22:00:00Z'].map(unix), [unix('2026-10-25T23:00:00Z')]])
})
