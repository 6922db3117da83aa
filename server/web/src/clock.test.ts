import { afterEach, expect, test, vi } from 'vitest'
import { observeClock, serverNow } from './clock'

const now = 1_800_000_000

afterEach(() => {
  vi.useRealTimers()
  observeClock(Date.now() / 1000, 0)
})

test.each([
  ['a browser clock that is ahead is corrected', now - 600, 2, now - 600],
  ['a browser clock that is behind is corrected', now + 600, 2, now + 600],
  ['a slow response does not move the clock', now - 20, 30, now],
  ['a missing Date header does not move the clock', NaN, 2, now],
])('%s', (_, time, maxAge, want) => {
  vi.setSystemTime(now * 1000)
  observeClock(now, 0)
  observeClock(time, maxAge)
  expect(serverNow()).toBeCloseTo(want)
})
