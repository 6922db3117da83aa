import { expect, test } from 'vitest'
import { incidentsOf, timeToExhaustion } from './budget'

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
  expect(incidentsOf([[10, '2'], [20, '1'], [30, '8'], [40, '4'], [60, '4']], 10, 160)).toEqual([
    { from: 20, to: 40, burnRate: 6, spent: 0.75 },
    { from: 50, to: 60, burnRate: 4, spent: 0.25 },
    { from: 0, to: 10, burnRate: 2, spent: 0.125 },
  ])
})
