import { expect, test } from 'vitest'
import { detailed, duration, exact, full, gapsIn, seconds, short, tick, time } from './format'

test.each([
  [8443, '', '8443'],
  [12_345_678, 'none', '12345678'],
  [0.99989, 'ratio', '99.989 %'],
  [1_500_000, 'number', '1.5M'],
  [999.4, '', '999.4'],
  [0.9999999999999998, '', '1'],
  [-2500, '', '-2500'],
  [0.01234, '', '0.0123'],
  [1e-9, '', '1.00e-9'],
  [1e20, '', '1.00e+20'],
  [1_234_567, 'integer', '1,234,567'],
  [512, 'bytes', '512 B'],
  [1536, 'bytes', '1.5 KiB'],
  [3 * 2 ** 30, 'bytes/s', '3 GiB/s'],
  [1500, 'decimal bytes', '1.5 kB'],
  [2e6, 'decimal bytes/s', '2 MB/s'],
  [8000, 'bits', '8 kb'],
  [1e9, 'bits/s', '1 Gb/s'],
  [0.0025, 'seconds', '2.5 ms'],
  [90, 'seconds', '1.5 min'],
  [1500, 'milliseconds', '1.5 s'],
  [250, 'microseconds', '250 µs'],
  [2e6, 'nanoseconds', '2 ms'],
  [90, 'minutes', '1.5 h'],
  [36, 'hours', '1.5 d'],
  [0.5, 'days', '12 h'],
  [0.5, 'ratio', '50 %'],
  [50, 'percent', '50 %'],
  [21.5, '°C', '21.5 °C'],
  [120_000, 'requests/s', '120k requests/s'],
  [0, 'bytes', '0'],
  [null, 'bytes', '–'],
  [NaN, 'bytes', 'NaN'],
  [-Infinity, 'seconds', '-Inf'],
])('%s with unit "%s" is formatted as %s', (value, unit, want) => {
  expect(short(value, unit)).toBe(want)
})

test.each([
  [1536, 'bytes', 2, '1.50 KiB'],
  [0.999, 'ratio', 2, '99.90 %'],
  [1499, '', 0, '1499'],
  [-0.02, '', 1, '0.0'],
  [0.99989, 'ratio', 1, '99.99 %'],
  [0, 'seconds', 1, '0.0 s'],
  [1234.56, 'integer', 1, '1,234.6'],
])('%s with unit "%s" and %s decimals is formatted as %s', (value, unit, decimals, want) => {
  expect(short(value, unit, decimals)).toBe(want)
})

test('date units take Unix seconds and milliseconds', () => {
  expect(short(1_700_000_000_000, 'date ms')).toBe(short(1_700_000_000, 'date'))
  expect(short(1_700_000_001, 'date')).not.toBe(short(1_700_000_000, 'date'))
})

test('exact values keep all digits and use the Prometheus spelling of infinity', () => {
  expect([0.1 + 0.2, Infinity, -Infinity, NaN].map(exact)).toEqual(['0.30000000000000004', '+Inf', '-Inf', 'NaN'])
})

test.each([[0, '0s'], [15, '15s'], [5400, '1h30m'], [8 * 86400, '8d'], [14 * 86400, '2w'], [365 * 86400, '1y']])('%s seconds is the duration %s', (value, text) => {
  expect(duration(value)).toBe(text)
  expect(seconds(text)).toBe(value)
})

test.each([['90', 90], [' 1.5 ', 1.5], ['1s500ms', 1.5], ['', null], ['5x', null], ['-5m', null], ['1.5h', null]])('the duration "%s" is parsed as %s', (text, want) => {
  expect(seconds(text)).toBe(want)
})

test('values that would round to the same text get more digits', () => {
  const values = [22_500_000_100, 22_500_300_000, 7e9, 7e9]
  expect(values.map(v => short(v, '', undefined, gapsIn(values)(v)))).toEqual(['22.5G', '22.5003G', '7G', '7G'])
})

test('axes abbreviate, and tooltips and tables keep all digits of an integer', () => {
  expect([tick(1500, ''), full(0.07, 'ratio'), full(22_500_000_123), detailed(1537, 'bytes')]).toEqual(['1.5k', '7 %', '22,500,000,123', '1537 B (1.5 KiB)'])
})

test.each([
  [0.06428571428571428, 'seconds', '0.0642857 s'],
  [-2 / 3, '', '-0.666667'],
  [0.1 + 0.2, '', '0.3'],
  [1 / 3, 'ratio', '33.3333 %'],
  [0.99999991, 'ratio', '99.999991 %'],
  [12_345_678.87654, '', '12,345,679'],
  [1_800_000_000.125, '', '1,800,000,000.125'],
  [1e-9 / 3, '', '3.33333e-10'],
  [0, 'bytes', '0 B'],
])('%s with unit "%s" is shown in a table as %s', (value, unit, want) => {
  expect(full(value, unit)).toBe(want)
})

test('a table has enough digits to distinguish a value from a limit', () => {
  expect([full(80.00002), full(80.00002, '', 0.00002)]).toEqual(['80', '80.00002'])
})

test('dates have their year', () => {
  expect(short(1_830_000_000, 'date')).toMatch(/^2027-12-2/)
  expect(time(1_700_000_000)).toContain('2023')
})

test('a legend has at most seven digits, except for a percentage that would become 100', () => {
  const values = [0.1234567890123, 0.1234567890456, 0.99999999998, 1e12 + 1, 1e12 + 9]
  expect(values.map(v => short(v, '', undefined, gapsIn(values)(v)))).toEqual(['0.1234568', '0.1234568', '1', '1T', '1T'])
  expect(short(0.999999999, 'ratio')).toBe('99.9999999 %')
})
