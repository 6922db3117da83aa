import { describe, expect, test } from 'vitest'
import { assemble, Result, type Row } from '../result'
import { calculate, shown } from './looks'
import type { Calculation, Looks, Replace } from './model'
import { Replacer } from './replacer'

const replace: Replace = (regex, input, template = '') => new Replacer(regex, template, () => undefined, new AbortController().signal).apply(input)

/** Builds a series the way that a query result does. null is a step without a sample. */
function series(...values: (string | null)[]): Row {
  const result = new Result(1)
  const only = result.intern({})
  values.forEach((v, t) => result.put(t, v === null ? [] : [[only, v]]))
  const [row] = assemble([result], () => '', 0, values.length - 1, 1).rows
  if (!row) throw new Error('the series has no samples')
  return row
}

describe('reducers', () => {
  test.each<[Calculation, number]>([
    ['last', 3], ['first', 4], ['min', -2], ['max', 7], ['avg', 3], ['sum', 12], ['difference', -1], ['range', 9], ['count', 4], ['lastNotNull', 3],
  ])('%s is %s, ignoring gaps and NaN', (reducer, want) => {
    expect(calculate(series(null, 'NaN', '4', '-2', null, '7', '3'), reducer)).toBe(want)
  })

  test('a series that has ended has no last value', () => {
    const row = series('1', '2', null, null)
    expect([calculate(row, 'last'), calculate(row, 'lastNotNull'), row.ended]).toEqual([null, 2, { after: 1, before: 2 }])
  })

  test('a total omits the point at the start, whose window precedes the time range', () => {
    expect([calculate(series('100', '1', '2'), 'sum'), calculate(series('100', '1', '2'), 'count')]).toEqual([3, 2])
  })

  test.each<[Calculation, number]>([['sum', 2], ['avg', 2], ['max', 2], ['first', 2], ['count', 1], ['range', 0]])('%s of an instant query is %s', (reducer, want) => {
    expect(calculate({ ...series('9', '5', '2'), instant: true }, reducer)).toBe(want)
  })

  test('the default is last', () => {
    expect(calculate(series('1', '3', '2'))).toBe(2)
  })

  test('last reports a NaN instead of an older value', () => {
    expect(calculate(series('1', 'NaN'), 'last')).toBeNaN()
  })

  test.each<Calculation>(['first', 'min', 'max', 'avg', 'sum', 'difference'])('%s has no value if all samples are NaN', reducer => {
    expect(calculate(series('NaN', 'NaN'), reducer)).toBeNull()
  })

  test('lastNotNull skips a trailing NaN', () => {
    expect(calculate(series('1', 'NaN'), 'lastNotNull')).toBe(1)
  })

  test('delta counts the increase across a counter reset', () => {
    expect(calculate(series('10', '30', '5', '15'), 'delta')).toBe(35)
  })

  test('the difference of one sample is 0', () => {
    expect(calculate(series('5'), 'difference')).toBe(0)
  })

  test('infinite values are included', () => {
    const row = series('-Inf', '1', '+Inf')
    expect([calculate(row, 'min'), calculate(row, 'max')]).toEqual([-Infinity, Infinity])
  })
})

describe('value mappings and thresholds', () => {
  const options: Looks = {
    replace, unit: 'seconds',
    thresholds: [{ color: 'green' }, { value: 10, color: 'red' }],
    mappings: [{ value: '1.0', text: 'one' }, { from: 1, to: 2, text: 'low', color: 'blue' }, { regex: 'err.*', text: 'failed' }, { empty: true, text: 'n/a' }],
  }
  test.each([
    [9, '9 s', '--green'],
    [10, '10 s', '--red'],
    [1, 'one', '--green'],
    [2, 'low', '--blue'],
    ['error', 'failed', undefined],
    ['no error', 'no error', undefined],
    [null, 'n/a', undefined],
    [NaN, 'n/a', undefined],
  ])('%s is shown as %s', (value, text, colour) => {
    expect(shown(value, options)).toEqual({ text, colour })
  })
})

test('a regex mapping substitutes its groups', () => {
  expect(shown('node1:9100', { replace, mappings: [{ regex: '(.*):\\d+', text: 'host $1' }] }).text).toBe('host node1')
})
