import { expect, test } from 'vitest'
import { incidentsOf, percentText, timeLeftText } from './budget'

test.each([
  [20, 'in less than a minute'],
  [70, 'in about 1 minute'],
  [5400, 'in about 90 minutes'],
  [47 * 3600, 'in about 47 hours'],
  [9.8 * 86400, 'in about 10 days'],
])('a budget that lasts for %d seconds runs out %s', (seconds, text) => {
  expect(timeLeftText(seconds)).toBe(text)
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
