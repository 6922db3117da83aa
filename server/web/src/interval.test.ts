import { expect, test } from 'vitest'
import { medianGap, selectorsOf } from './interval'

test.each([
  [[0, 60.2, 119.9, 180], 60],
  [[0, 30, 330, 360], 30],
  [[0, 60, 180], 60],
  [[5], 0],
])('the scrape interval of %j is %d', (times, want) => {
  expect(medianGap(times)).toBe(want)
})

test('range selectors are examined first, without their offset', () => {
  expect(selectorsOf(['up * rate(a{job="x"}[1m] offset 1h)', 'rate(a{job="x"}[1m]) / rate({"b.c"}[1m])'])).toEqual(['a{job="x"}', '{"b.c"}', 'up'])
})
