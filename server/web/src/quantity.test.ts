import { expect, test } from 'vitest'
import { short } from './format'
import { parseQuantity, typedSeconds } from './quantity'

test.each([
  ['10GB', 'bytes', 1e10], ['10 gb', 'bytes', 1e10], ['1.5GiB', 'bytes', 1.5 * 2 ** 30], ['512Mi', 'bytes', 2 ** 29], ['10GB', '', 1e10],
  ['2 MiB/s', 'bytes/s', 2 ** 21], ['1GiB', 'MiB', 1024], ['5', 'MiB', 5], ['100Mb', 'bits/s', 1e8], ['1Gbps', 'bits/s', 1e9],
  ['500ms', 'seconds', 0.5], ['500ms', '', 0.5], ['1.5s', 'milliseconds', 1500], ['1h 30m', 'seconds', 5400], ['2 days', 'hours', 48],
  ['5%', 'ratio', 0.05], ['7 %', '', 0.07], ['5%', 'percent', 5], ['0.05', 'ratio', 0.05],
  ['10k', '', 1e4], ['2M', 'integer', 2e6], ['1,500,000', '', 1.5e6], ['-.5', '', -0.5], ['1e3', '', 1000], ['3 requests/s', 'requests/s', 3],
])('%s with the unit "%s" is %s', (text, unit, want) => {
  expect(parseQuantity(text, unit).value).toBe(want)
})

test.each([
  ['', ''], ['ten', ''], ['0,5', ''], ['0,500', ''], ['1.2.3', ''], ['5 apples', ''], ['1e999', ''], ['10 20', ''],
  ['10GB', 'seconds'], ['5M', 'seconds'], ['500m', 'bytes'], ['5%', 'bytes'], ['1s', 'ratio'], ['1MB', 'bits/s'],
])('"%s" with the unit "%s" is rejected', (text, unit) => {
  expect(parseQuantity(text, unit).error).toContain('Enter a value')
})

test.each(['', 'bytes', 'bytes/s', 'decimal bytes', 'bits/s', 'seconds', 'milliseconds', 'ratio', 'percent', 'KiB'])('a displayed value with the unit "%s" can be typed', unit => {
  for (const value of [0.002, 0.5, 42, 90_000, 3e9]) {
    expect((parseQuantity(short(value, unit), unit).value ?? NaN) / value, short(value, unit)).toBeCloseTo(1, 1)
  }
})

test('a duration cannot be negative', () => {
  expect(['1.5h', '90', '-5m', 'soon'].map(typedSeconds)).toEqual([5400, 90, null, null])
})
