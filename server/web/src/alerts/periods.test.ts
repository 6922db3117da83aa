import { expect, test } from 'vitest'
import { periodsOf, simulate } from './periods'

test('a period starts when the alert started firing, not at the start of the step', () => {
  expect(periodsOf([[2000, '1900'], [3000, '1900'], [5000, '1']], 1000, 60)).toEqual([{ from: 1960, to: 3000 }, { from: 4000, to: 5000 }])
})

test.each([
  [0, [{ from: 60, to: 240 }, { from: 300, to: 360 }]],
  [90, [{ from: 180, to: 240 }]],
  [120, [{ from: 180, to: 240 }]],
  [121, []],
])('a rule with a pending period of %d s', (pending, want) => {
  expect(simulate([[60, '1'], [120, '1'], [180, '1'], [300, '1']], 60, pending)).toEqual(want)
})
