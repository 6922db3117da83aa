import { expect, test } from 'vitest'
import { summaryOf, type Placed } from './rules'
import { thresholdOf, valueText, valueUnit } from './value'

test.each([
  ['min(predict_linear(disk_free_bytes[6h], 4 * 86400)) < 0 unless read_only == 1', -1.34e12, '-1.22 TiB'],
  ['time() - last_backup_timestamp_seconds > 3600', 7200, '2 h'],
  ['limit_bytes - used_bytes < 1e9', 2 ** 29, '512 MiB'],
  ['100 * errors / requests > 5', 7.25, '7.25 %'],
  ['balance < 0', -1.34e12, '-1.34 trillion'],
  ['queue > 10', 123456.7, '123,457'],
  ['queue > 10', 42, '42'],
  ['queue != 10', NaN, 'NaN'],
])('a value of %s is readable', (query, value, want) => {
  expect(valueText(value, valueUnit(query))).toBe(want)
})

test('a value has enough digits to differ from its threshold', () => {
  expect(valueText(1_000_200, '', 200)).toBe('1,000,200')
  expect(valueText(0.80004, 'ratio', 0.00004)).toBe('80.004 %')
})

test.each([
  ['queue > 10', { sign: '>', limit: 10 }],
  ['10 > queue', { sign: '<', limit: 10 }],
  ['(age_seconds >= 5m) and on (job) up == 1 unless maintenance', { sign: '>=', limit: 300 }],
  ['a > 1 or b > 2', null],
  ['used > limit', null],
  ['absent(up)', null],
])('the threshold of %s', (query, want) => {
  expect(thresholdOf(query)).toEqual(want)
})

test('a resolved alert has the summary of its rule unless that is a template', () => {
  const from = { rule: { annotations: { summary: '{{ $labels.job }} is down', description: 'A target is down.' } } } as unknown as Placed
  expect(summaryOf({ annotations: { summary: 'db is down' }, from })).toBe('db is down')
  expect(summaryOf({ annotations: {}, from })).toBe('A target is down.')
  expect(summaryOf({ annotations: {}, from: null })).toBe('')
})
