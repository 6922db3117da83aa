import { expect, test } from 'vitest'
import { familyFilter, formatBefore, formatValue, onsetSpan, queryOf, remarkOf, type Change } from './changerows'

const row = (name: string, measure: Change['measure']): Change =>
  ({ metric: { __name__: name }, before: 1, during: 20, rate: measure === 'rate', series: 1, measure, values: [] })

test.each([
  [row('up', 'series'), '{"__name__"="up"}', '20 series'],
  [row('retransmits', 'rate'), 'rate({"__name__"="retransmits"}[5m])', '20/s'],
  [row('start_time_seconds', 'age'), '{"__name__"="start_time_seconds"}', '20 s ago'],
  [row('rpc_seconds', 'average'), 'histogram_avg(rate({"__name__"="rpc_seconds"}[5m]))', '20 s avg'],
  [row('rpc_seconds_sum', 'average'), 'rate({"__name__"="rpc_seconds_sum"}[5m]) / rate({"__name__"="rpc_seconds_count"}[5m])', '20 s avg'],
])('%j is graphed and formatted according to its measure', (change, query, text) => {
  expect(queryOf(change)).toBe(query)
  expect(formatValue(change, change.during)).toBe(text)
})

test('the level of peers is not shown as that of a new series', () => {
  expect(formatBefore(row('x', 'rate'))).toBe('1/s')
  expect(formatBefore({ ...row('x', 'rate'), before_from_peers: true })).toBe('new (peers: 1/s)')
})

test('a value that was never measured is not shown as 0', () => {
  expect(formatBefore({ ...row('x', 'rate'), before: 0, before_unknown: true })).toBe('new')
})

test('ramps and new targets have a remark', () => {
  expect(remarkOf(row('x', 'value'))).toBe('')
  expect(remarkOf({ ...row('x', 'value'), ramp_end: 'reversal' })).toBe('Rose steadily and then jumped back')
  expect(remarkOf({ ...row('x', 'value'), during: 0, ramp_end: 'limit' })).toBe('Fell steadily toward its limit')
  expect(remarkOf({ ...row('up', 'series'), new_target_metrics: 40 })).toContain('40 metrics')
})

test.each([
  ['up', '', '__name__="up"'],
  ['rpc_sum', '{job!=node, __name__=~"r.*"}', 'job!="node" __name__=~"rpc|rpc_count|rpc_sum"'],
])('the filter for the other series of %s keeps the labels in %j', (name, filter, narrowed) => {
  expect(familyFilter(row(name, 'value'), filter)).toBe(narrowed)
})

test('the onset of an alert does not extend into the future', () => {
  expect(onsetSpan(1000.5, 9000)).toEqual({ range: 600, end: 1300 })
  expect(onsetSpan(1000.5, 1060.2)).toEqual({ range: 360, end: 1060 })
})
