import { expect, test } from 'vitest'
import { envelope, limit } from './limit'
import { assemble, Result, type Frame, type Labels, type Sample } from './result'

/** Returns a result that keeps at most `most` series, with one list of samples per second. */
function resultOf(most: number, ...steps: [Labels, Sample][][]): Result {
  const result = new Result(1, most)
  steps.forEach((samples, t) => result.put(t, samples.map(([labels, value]) => [result.intern(labels), value])))
  return result
}

const frameOf = (...results: Result[]): Frame => assemble(results, () => '', 0, results[0]?.newest ?? 0, 1)
const countsOf = (frame: Frame): string[] => (frame.histograms[0] ?? []).toSorted((a, b) => a.high - b.high).map(b => `${b.low}-${b.high}: ${b.count}`)
const classic = (pod: string, buckets: Record<string, number>): [Labels, Sample][] => Object.entries(buckets).map(([le, n]) => [{ pod, le }, String(n)])

test.each([10_000, 100])('a heatmap includes all series if %d are kept', most => {
  const pods = Array.from({ length: 120 }, (_, i) => classic(`p${i}`, { '+Inf': 3, 1: 1, 2: 2 })).flat()
  expect(countsOf(frameOf(resultOf(most, pods)))).toEqual(['0-1: 120', '1-2: 120', '2-Infinity: 120'])
})

test('histograms with different bounds keep their observations', () => {
  const samples = [...classic('old', { 1: 10, 5: 11 }), ...classic('new', { 2: 3, '5.0': 7 })]
  expect(countsOf(frameOf(resultOf(100, samples)))).toEqual(['0-1: 10', '1-2: 3', '2-5: 5'])
})

test('the histograms of several queries add up', () => {
  const native = (): Result => resultOf(100, [[{}, { buckets: [[0, '0', '1', '4']] }]])
  expect(countsOf(frameOf(native(), native(), resultOf(100, classic('a', { 1: 2 }))))).toEqual(['0-1: 10'])
})

const pods = (from: number, to: number): [Labels, Sample][] => Array.from({ length: to - from }, (_, i) => [{ pod: `p${from + i}` }, String(from + i)])

test('the summary of the other series includes those that were not kept', () => {
  const frame = frameOf(resultOf(4, pods(0, 10)))
  const summary = (stack?: 'normal'): unknown => limit(frame.rows.map(r => ({ ...r, looks: { stack } })), 1, 'highest').rest
    .flatMap(group => envelope(group, frame.excess?.[0])).map(r => [r.name, r.values, r.last])
  expect(summary('normal')).toEqual([['Sum of 9 other series', [42], 42]])
  expect(summary()).toEqual([['Max of 9 other series', [9], 9], ['Min of 9 other series', [0], 0]])
})

test('each stack has its own sum', () => {
  const rows = frameOf(resultOf(10, ['1', '2', '-4'].map(v => [{ v }, v]))).rows.map(r => ({ ...r, looks: { stack: 'normal' as const } }))
  expect(envelope(rows).map(r => r.values)).toEqual([[3], [-4]])
})

test('series that replace each other count toward the total', () => {
  expect(resultOf(4, pods(0, 3), pods(3, 6), pods(6, 9)).total()).toBe(9)
  expect(resultOf(4, pods(0, 2), pods(2, 4)).excessSeries()).toBe(0)
})
