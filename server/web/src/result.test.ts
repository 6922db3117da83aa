import { expect, test } from 'vitest'
import { assemble, Result } from './result'

const step = 3600
const now = 2.5 * step

/** Returns a result with one series that began after the newest step. Like the server's, its extremes have no metric name. */
function newSeries(): Result {
  const result = new Result(step)
  result.now = now
  for (let t = 0; t <= now; t += step) result.put(t, [])
  result.putLatest(now, [[result.intern({ __name__: 'x', job: 'a' }), '5']])
  const [low, high] = [new Result(step), new Result(step)]
  low.put(3 * step, [[low.intern({ job: 'a' }), '1']])
  high.put(3 * step, [[high.intern({ job: 'a' }), '9']])
  result.extremes = { low, high }
  return result
}

test.each([
  ['now', now],
  ['in the future', 5 * step],
])('a series that began after the newest step has one row in a range that ends %s', (_, end) => {
  const { rows } = assemble([newSeries()], () => '', 0, end, step)
  expect(rows).toMatchObject([{ labels: { __name__: 'x', job: 'a' }, last: 5, min: 1, max: 9 }])
  expect(rows[0]?.ended).toBeUndefined()
})
