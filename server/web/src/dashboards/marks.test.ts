import { expect, test } from 'vitest'
import { sourceOf } from './marks'

const series = (...values: [number, string][]): { metric: Record<string, string>, values: [number, string][] }[] => [{ metric: { v: '2' }, values }]

test('a query marks the start of each run of non-zero values in the range', () => {
  const { read } = sourceOf({ name: 'Deploys', query: 'x', text: 'v{{v}}' }, new Map())
  const events = read(series([0, '1'], [10, '0'], [20, '1'], [30, '2'], [40, 'NaN'], [60, '1']), 0, 10)
  expect(events.map(e => [e.at, e.what])).toEqual([[20, 'v2'], [60, 'v2']])
  expect(read(series([10, '1']), 0, 10).map(e => e.at)).toEqual([10])
})

test('valueAsTime marks each distinct time in the range', () => {
  const { read } = sourceOf({ name: 'Restarts', query: 'x', valueAsTime: true }, new Map())
  expect(read(series([100, '5000'], [110, '104000'], [120, '104000']), 100, 10).map(e => [e.at, e.what])).toEqual([[104, 'Restarts']])
})

test('alerts are selected with variables', () => {
  const { query } = sourceOf({ name: 'Alerts', alerts: true, match: '{job="$job"}' }, new Map([['job', { values: ['api'], shown: [] }]]))
  expect(query(10)).toContain('last_over_time(ALERTS{job="api",alertstate="firing"}[10s])')
})
