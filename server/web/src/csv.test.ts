import { expect, test } from 'vitest'
import cells from '../../textfile/testdata/cells.json'
import { selector, timeTable, toCSV } from './csv'

test.each([
  ...Object.entries(cells), [-1.5, '-1.5'], [-Infinity, "'-Inf"], [NaN, 'NaN'], [null, ''],
])('the cell %j is written as %j', (cell, want) => {
  expect(toCSV([[cell]])).toBe(`${want}\r\n`)
})

test('series become columns', () => {
  expect(toCSV(timeTable([0, 60], [{ name: selector({ __name__: 'up', job: 'a' }), source: 'A', labels: {}, values: [0.1, null] }])))
    .toBe('Time,"up{job=""a""}"\r\n1970-01-01T00:00:00.000Z,0.1\r\n1970-01-01T00:01:00.000Z,\r\n')
})

test('columns with the same name get their query, or their labels', () => {
  const columns = [['web', 'A', '1'], ['web', 'B', '1'], ['web', 'B', '2'], ['db', 'A', '3'], ['cache', 'A', '4'], ['cache', 'A', '5']]
    .map(([name = '', source = '', pod = '']) => ({ name, source, labels: { pod }, values: [] }))
  expect(timeTable([], columns)).toEqual([['Time', 'A: web', 'B: web {pod="1"}', 'B: web {pod="2"}', 'db', 'cache {pod="4"}', 'cache {pod="5"}']])
})
