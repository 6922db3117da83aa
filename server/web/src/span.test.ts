import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { withTimes } from './dashboards/variables'
import { alignedRange, chosenStep, rollupStep, stepOf, stepsFor } from './span'

const [hour, day, now] = [3600, 86400, 1_800_000_123]

beforeAll(() => void vi.setSystemTime(now * 1000))
afterAll(() => void vi.useRealTimers())

test.each([
  ['a short live range', hour, null, 800, 0, 5],
  ['a short range in the cold tier', 6 * hour, now - 90 * day, 800, 0, 30],
  ['a live week', 7 * day, null, 800, 0, 1800],
  ['a week on a wide panel', 7 * day, now, 3000, 15, 1800],
  ['30 days on a wide panel', 30 * day, null, 3000, 15, 1800],
  ['a live range that reaches the cold tier', 31 * day, null, 3000, 15, hour],
  ['a past week that reaches the cold tier', 7 * day, now - 25 * day, 800, 0, hour],
  ['a day on a narrow panel in the cold tier', day, now - 40 * day, 50, 15, hour],
  ['an odd minimum step', 7 * day, null, 800, 2400, hour],
  ['two years', 730 * day, null, 800, 0, day],
])('the step of %s', (_, range, end, points, minStep, want) => {
  expect(stepOf({ range, end }, points, minStep)).toBe(want)
})

test('steps that are not round are rounded up only on long ranges', () => {
  expect(rollupStep({ range: day, end: null }, 735)).toBe(735)
  expect(rollupStep({ range: 7 * day, end: null }, 5040)).toBe(5400)
  expect(rollupStep({ range: 90 * day, end: null }, 64_815)).toBe(19 * hour)
})

test('a chosen step stays on the rollup grid and within the point limit', () => {
  expect(chosenStep({ range: hour, end: null }, 45)).toBe(45)
  expect(chosenStep({ range: day, end: null }, 1)).toBe(30)
  expect(chosenStep({ range: 7 * day, end: null }, 300)).toBe(1800)
  expect(stepsFor({ range: 90 * day, end: null })[0]).toBe(hour)
})

test('a range is aligned to multiples of the step', () => {
  expect(alignedRange(now - 7 * day, now, hour)).toEqual([1_799_398_800, 1_800_000_000])
})

test('$__rate_interval on a long range is the step plus the scrape interval', () => {
  const span = { range: 7 * day, end: null }
  expect(withTimes(new Map(), span, stepOf(span, 1200, 30), 30, now).get('__rate_interval')?.values).toEqual(['30m30s'])
})
