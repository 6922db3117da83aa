import { expect, test } from 'vitest'
import { detectSparseHistory, medianGap, selectorsOf } from './interval'
import type { Server } from './server'

test.each([
  [[0, 60.2, 119.9, 180], 60],
  [[0, 30, 330, 360], 30],
  [[0, 60, 180], 60],
  [[5], 0],
])('the scrape interval of %j is %d', (times, want) => {
  expect(medianGap(times)).toBe(want)
})

test('range selectors are examined first, without their offset', () => {
  expect(selectorsOf(['up * rate(a{job="x"}[1m] offset 1h)', 'rate(a{job="x"}[1m]) / rate({"b.c"}[1m])'])).toEqual(['a{job="x"}', '{"b.c"}', 'up'])
})

test.each([
  ['older samples that are further apart', [900, 1800], 120, 120],
  ['a new series', [900], 15, 15],
  ['a constant interval', [], 15, 0],
])('the history of %s', async (_, sparseAt, gap, want) => {
  const resultOf = (path: string, query: string): object[] => {
    if (path === 'query_range') return sparseAt.length === 0 ? [] : [{ metric: {}, values: sparseAt.map(t => [t, '7']) }]
    if (query.startsWith('bottomk')) return [{ metric: { job: 'a' }, value: [0, '7'] }]
    return [{ metric: { job: 'a' }, values: [0, gap, 2 * gap].map(t => [t, '1']) }]
  }
  const server: unknown = { answer: (path: string, { query }: { query: string }) => Promise.resolve({ data: { result: resultOf(path, query) } }) }
  expect(await detectSparseHistory(server as Server, ['x'], { range: 3600, end: 3600 }, 15)).toBe(want)
})
