import { expect, test } from 'vitest'
import { verdict, type Check } from './checks'

const checks = (...outcomes: Check['outcome'][]): Check[] => outcomes.map(outcome => ({ kind: 'rule', name: 'r', outcome, seriesBefore: 1, seriesAfter: 1 }))

test('the verdict reports no change only for queries that were compared', () => {
  expect(verdict(checks('unchecked'))).toBe('1 query could not be checked.')
  expect(verdict(checks('unchanged', 'unchanged', 'unchecked'))).toBe('No change in 2 queries of rules and dashboards. 1 query could not be checked.')
  expect(verdict(checks('empty', 'indirect', 'unchanged'))).toBe('This drop changes 2 queries of rules and dashboards.')
})
