import { expect, test } from 'vitest'
import type { Labels } from '../result'
import { ServerError } from '../server'
import { diagnose, differencesOf, type Finding } from './diagnose'
import { treeOf, type Part } from './tree'

const outline = (part: Part): string => part.operands.length === 0 ? part.label : `<${part.label}: ${part.operands.map(outline).join(', ')}>`

function parsed(query: string): Part {
  const tree = treeOf(query)
  if (!tree) throw new Error(`failed to parse ${query}`)
  return tree
}

test.each([
  ['sum by (job) (rate(a{x="1"}[5m])) > 2', '<>: <sum by (job): <rate: a{x="1"}[5m]>>, 2>'],
  ['sum(a) without (x)', '<sum without (x): a>'],
  ['(a + b) * on (x) group_left (y) c', '<* on (x) group_left (y): <+: a, b>, c>'],
  ['a + b offset 1h * 2', '<+: a, <*: b offset 1h, 2>>'],
  ['a @ 100 offset 5m / -b', '</: a @ 100 offset 5m, <-: b>>'],
  ['max_over_time(rate(a[1m])[1h:1m] offset 1d)', '<max_over_time: <[1h:1m] offset 1d: <rate: a[1m]>>>'],
  ['a # comment\n / b', '</: a, b>'],
])('the tree of %s', (query, want) => {
  expect(outline(parsed(query))).toBe(want)
})

test.each(['sum(a', 'a +', ''])('"%s" has no tree', query => {
  expect(treeOf(query)).toBeNull()
})

/** Diagnoses a query. results has a count, the label sets or an error for each query that may be sent. */
const diagnosed = (query: string, results: Record<string, number | Labels[] | Error>): Promise<Finding> => diagnose(expr => {
  const result = results[expr.replace(/ +/g, ' ')] ?? new Error(`unexpected query ${expr}`)
  if (result instanceof Error) return Promise.reject(result)
  if (typeof result !== 'number') return Promise.resolve(result.map(metric => ({ metric })))
  const value: [number, string] = [0, String(result)]
  return Promise.resolve(result === 0 ? [] : [{ metric: {}, value }])
}, parsed(query))

test('an empty join has the labels that differ', async () => {
  const root = await diagnosed('a / b', {
    'count(a)': 2, 'count(b)': 1, 'count(a / b)': 0, 'count((a) and (b))': 0,
    'count without () (a)': [{ disk: '1' }, { disk: '2' }], 'count without () (b)': [{ disk: '1', fstype: 'xfs' }],
  })
  expect([root.series, ...root.operands.map(o => o.series)]).toEqual([0, 2, 1])
  expect(root.differences).toEqual([{ label: 'fstype', left: [''], right: ['xfs'] }])
})

test('a false comparison is not reported as a label mismatch', async () => {
  const root = await diagnosed('a > on (x) b', { 'count(a)': 2, 'count(b)': 2, 'count(a > on (x) b)': 0, 'count((a) and on (x) (b))': 2 })
  expect([root.reason, root.differences]).toEqual(['The comparison is false for all matching series (2).', undefined])
})

test('an empty operand is explained by its matcher, and its parent has no explanation', async () => {
  const root = await diagnosed('a / b{x="1",y="2"}', {
    'count(a)': 2, 'count(b{x="1",y="2"})': 0, 'count(b)': 3, 'count(b{x="1"})': 1, 'count(b{y="2"})': 0, 'count(a / b{x="1",y="2"})': 0,
  })
  expect([root.reason, root.operands[1]?.reason]).toEqual([undefined, 'b has 3 series, but none with y="2".'])
})

test('a failing join names the labels of its duplicates, and its parent is not evaluated', async () => {
  const root = await diagnosed('sum(a * on (x) b)', {
    'count(a)': 1, 'count(b)': 2, 'count(a * on (x) b)': new ServerError(422, 'execution', 'found duplicate series for the match group'),
    '(b) and on (x) topk(1, count by (x) (b) > 1)': [{ x: '1', cpu: '0' }, { x: '1', cpu: '1' }],
  })
  expect([root.failed, root.error]).toEqual([true, undefined])
  expect(root.operands[0]?.reason).toMatch(/on the right .* differ in: cpu\. .* group_right/)
})

test('an anchored range is counted without its modifier', async () => {
  const root = await diagnosed('increase(a{x="anchored"}[5m] anchored)', { 'count(last_over_time(a{x="anchored"}[5m] ))': 2, 'count(increase(a{x="anchored"}[5m] anchored))': 2 })
  expect([root.series, root.operands[0]?.series]).toEqual([2, 2])
})

test('an expired session is not reported as the failure of a part', async () => {
  await expect(diagnosed('a', { 'count(a)': new ServerError(401, 'unauthorized', 'sign in') })).rejects.toThrow('sign in')
})

test('if every label has a common value, those with other values are listed', () => {
  const differences = differencesOf([{ a: '1', b: '1' }, { a: '2', b: '2' }], [{ a: '1', b: '2' }, { a: '3', b: '1' }])
  expect(differences).toEqual([{ label: 'a', left: ['1', '2'], right: ['1', '3'] }])
})
