import { expect, test } from 'vitest'
import type { Coverage } from './coveragetext'
import { verdictOf, type Evidence } from './verdict'

const week = 7 * 86400

const coverageOf = (history: number, ...others: number[]): Coverage =>
  ({ window_seconds: week, history_seconds: history, selectors: [history, ...others].map(s => ({ selector: 'a', history_seconds: s })) })

const quiet: Evidence = { alerts: 0, series: 0, pending: 300, coverage: coverageOf(week), tested: week, truncated: false }

test('a rule that did not fire states its history', () => {
  expect(verdictOf(quiet)).toBe('Would not have fired in the last 7 days.')
  expect(verdictOf({ ...quiet, coverage: coverageOf(5430) })).toBe('Would not have fired in the 1h30m with data.')
  expect(verdictOf({ ...quiet, tested: 7200 })).toBe('Would not have fired in the 2h with data.')
})

test.each<[string, Partial<Evidence>]>([
  ['matches no series', { coverage: coverageOf(0) }],
  ['matches no series', { coverage: coverageOf(week, 0) }],
  ['not enough history', { coverage: coverageOf(60) }],
  ['not enough history', { coverage: coverageOf(7200), pending: 7200 }],
  ['history of its series is unknown', { coverage: null }],
  ['no values to test', { tested: 0 }],
  ['values for only 10m', { tested: 600 }],
  ['values of the query are unknown', { tested: null }],
  ['too many series', { truncated: true }],
])('a preview does not reassure: %s', (reason, change) => {
  expect(verdictOf({ ...quiet, ...change })).toMatch(new RegExp(`^Cannot determine.*${reason}`))
})
