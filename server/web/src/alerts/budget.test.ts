import { expect, test } from 'vitest'
import { incidentsOf, percentText, timeToExhaustion } from './budget'

const hour = 3600
const month = 720 * hour

test.each([
  ['a full budget at the rate that pages', 1, 14.4, month, 50 * hour],
  ['a small rest at a sustainable rate', 0.1, 0.5, month, 144 * hour],
  ['one hour of history', 0.5, 2, hour, hour / 2],
  ['an exhausted budget', -0.21, 0, month, 0],
])('the time to exhaustion of %s', (_, left, rate, history, want) => {
  expect(timeToExhaustion(left, rate, month, history)).toBeCloseTo(want)
})

test('a budget that lasts for another window has no time to exhaustion', () => {
  expect(timeToExhaustion(0.75, 0.25, month, month)).toBeNull()
  expect(timeToExhaustion(0.01, 0, month, month)).toBeNull()
})

test('a sustainable rate or a gap ends an incident', () => {
  const rates: [number, string][] = [[10, '2'], [20, '1'], [30, '8'], [40, '4'], [60, '4']]
  expect(incidentsOf(rates, rates.map(([t]) => [t, '10']), [], 10, 160)).toEqual([
    { from: 20, to: 40, burnRate: 6, spent: 0.75 },
    { from: 50, to: 60, burnRate: 4, spent: 0.25 },
    { from: 0, to: 10, burnRate: 2, spent: 0.125 },
  ])
})

test('a step that has just begun does not dilute the burn rate', () => {
  expect(incidentsOf([[1800, '10']], [[1800, '60']], [], 1800, 6000)).toEqual([{ from: 0, to: 1800, burnRate: 10, spent: 0.1 }])
})

test('a success rate is rounded down, except for floating-point error', () => {
  expect([0.9899999999999999, 0.9989999, 0.999999999].map(percentText)).toEqual(['99 %', '99.899 %', '99.999 %'])
})

test('an incident spends the budget in proportion to its events', () => {
  const [night] = incidentsOf([[10, '0'], [20, '50']], [[10, '10'], [20, '10']], [[10, '99'], [20, '1']], 10, 20)
  expect(night).toEqual({ from: 10, to: 20, burnRate: 50, spent: 0.5 })
})
