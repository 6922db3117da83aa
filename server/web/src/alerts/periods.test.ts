import { expect, test } from 'vitest'
import { periodsOf, simulate, withExactEnds, withPeriod, withNoDataEnds } from './periods'

test('a period starts when the alert started firing, not at the start of the step', () => {
  expect(periodsOf([[2000, '1900'], [3000, '1900'], [5000, '1']], 1000, 60)).toEqual([{ from: 1960, to: 3000 }, { from: 4000, to: 5000 }])
})

test('a period starts before its first sample, and continues across steps without samples', () => {
  const values: [number, string][] = [[1200, '1000'], [1260, '1000'], [1500, '1470']]
  expect(periodsOf(values, 15, 20)).toEqual([{ from: 1020, to: 1260 }, { from: 1490, to: 1500 }])
  expect(periodsOf(values.slice(0, 1), 15, undefined)).toEqual([{ from: 1185, to: 1200 }])
})

test('a period ends one evaluation after its last sample, unless it may continue in the next step', () => {
  const list = [{ from: 100, to: 1000 }, { from: 2100, to: 3000 }, { from: 4100, to: 5000 }]
  expect(withExactEnds(list, [[1000, '400'], [5000, '4960']], 1000, 20, 30).map(p => p.to)).toEqual([430, 2130, 5000])
})

test('the current period replaces the stored ones that it touches', () => {
  expect(withPeriod([{ from: 1, to: 2 }, { from: 4, to: 6 }, { from: 7, to: 8 }], { from: 5, to: 9 })).toEqual([{ from: 1, to: 2 }, { from: 4, to: 9 }])
})

test.each([
  [0, [{ from: 60, to: 240 }, { from: 300, to: 360 }]],
  [90, [{ from: 180, to: 240 }]],
  [120, [{ from: 180, to: 240 }]],
  [121, []],
])('a rule with a pending period of %d s', (pending, want) => {
  expect(simulate([[60, '1'], [120, '1'], [180, '1'], [300, '1']], 60, pending)).toEqual(want)
})

test('keep_firing_for extends and joins firing periods, but not pending ones', () => {
  const values = [60, 180, 240, 420, 900].map((t): [number, string] => [t, '1'])
  expect(simulate(values, 60, 60, 120)).toEqual([{ from: 240, to: 600 }])
})

test('only the period that ended without data is marked', () => {
  const list = [{ from: 0, to: 100 }, { from: 200, to: 310 }, { from: 400, to: 600 }]
  expect(withNoDataEnds(list, [[315, '1']], 15).map(p => p.endedWithoutData)).toEqual([undefined, true, undefined])
})
