import { expect, test } from 'vitest'
import { Colours } from '../colours'
import { short } from '../format'
import { envelope, limit, type Ranking } from '../limit'
import { assemble, Result, type Frame } from '../result'
import { limitsOf, plotted, sides } from '../stack'
import { tableOf } from './columns'
import { gaugeRange, linesOf, samplingNotices, shown, type Line } from './looks'
import type { Panel } from './model'
import { inQueryOrder } from './order'
import { periodsOf } from './timeline'
import { timingOf } from './timing'

/** Builds a frame with one series per pod and a step of one second. */
function frameOf(pods: Record<string, (number | null)[]>): Frame {
  const result = new Result(1)
  const steps = Object.values(pods)[0]?.length ?? 0
  for (let t = 0; t < steps; t++) result.put(t, Object.entries(pods).flatMap(([pod, v]) => v[t] === null ? [] : [[result.intern({ pod }), String(v[t])]]))
  return assemble([result], () => '', 0, steps - 1, 1)
}

const panelOf = (options: Partial<Panel>): Panel => ({ type: 'graph', queries: [{ expr: 'x' }], ...options })
const lines = (frame: Frame, options: Partial<Panel> = {}): Line[] => linesOf(panelOf(options), frame, new Map())
const pods = frameOf({ a: [NaN, NaN], b: [0, 1], c: [2, 50], d: [90, 91] })

test.each<[Ranking, string]>([['highest', 'd'], ['lowest', 'b'], ['most changed', 'c']])('the %s series is %s', (ranking, want) => {
  expect(limit(lines(pods), 1, ranking).top.map(l => l.name)).toEqual([want])
})

test.each<[Partial<Panel>, number, string[]]>([
  [{ legendValues: ['avg', 'sum', 'last'] }, 30, ['Mean, Total: calculated from one point every 30s.']],
  [{ legendValues: ['avg', 'sum', 'max'] }, 15, ['Total: calculated from one point every 15s.']],
  [{ type: 'number', calculation: 'max' }, 30, ['Sampled every 30s: peaks between points can be missing.']],
  [{ type: 'number', calculation: 'sum', queries: [{ expr: 'x', instant: true }] }, 60, []],
  [{ type: 'number' }, 3600, []],
  [{ type: 'number', calculation: 'first' }, 3600, ['First: calculated from one point every 1h.']],
  [{ type: 'number', calculation: 'difference' }, 3600, ['Difference: calculated from one point every 1h.']],
  [{ type: 'number', calculation: 'difference' }, 15, []],
  [{ queries: [{ expr: 'sum(x)' }] }, 300, []],
  [{ queries: [{ expr: 'sum(x)' }] }, 3600, ['Sampled every 1h: peaks between points can be missing.']],
  [{ queries: [{ expr: 'rate(x[5m])' }] }, 3600, ['Sampled every 1h: peaks between points can be missing.']],
  [{ queries: [{ expr: 'rate(x[$__rate_interval]) / increase(x[1h])' }] }, 3600, []],
  [{ type: 'timeline' }, 60, []],
  [{ type: 'timeline' }, 3600, ['Sampled every 1h: shorter states can be missing or appear too long.']],
])('%j with a step of %s seconds has the notices %j', (options, step, want) => {
  expect(samplingNotices(panelOf(options), lines(pods, options), step)).toEqual(want)
})

test('the extremes of omitted series include their bands', () => {
  const [upper, lower] = envelope(lines(pods).map(l => l.name === 'b' ? { ...l, min: -7, max: 900 } : l))
  expect([lower?.min, upper?.max]).toEqual([-7, 900])
})

test('omitted series become a range, or a sum if they are stacked', () => {
  const rest = (options: Partial<Panel>): unknown => limit(lines(pods, options), 1, 'highest').rest.flatMap(g => envelope(g)).map(l => [l.name, l.values])
  expect(rest({})).toEqual([['Max of 3 other series', [2, 50]], ['Min of 3 other series', [0, 1]]])
  expect(rest({ stack: 'normal' })).toEqual([['Sum of 3 other series', [2, 51]]])
})

test('a single series keeps its labels', () => {
  expect(lines(frameOf({ a: [1] }), { title: 'Load' })[0]?.name).toBe('Load pod=a')
})

test.each([['sort_desc(x)', 'dcba'], ['bottomk(4, x)', 'abcd'], ['sort_by_label_desc(x, "pod")', 'dcba'], ['x', 'abcd']])('%s is in the order %s', (expr, want) => {
  expect(inQueryOrder(panelOf({ queries: [{ expr }] }), lines(pods).reverse()).map(l => l.name).join('')).toBe(want)
})

test('each axis has its own limits', () => {
  expect(sides(lines(pods, { min: 0, max: 100, overrides: [{ name: 'd', axis: 'right', max: 1e4 }] })).map(limitsOf)).toEqual([[0, 100], [0, 1e4]])
})

test('a logarithmic axis omits zero', () => {
  expect(plotted(lines(pods, { scale: 'log' }))[1]).toEqual([null, 1])
})

test('a gap in a stacked series has no height, and a gap in all of them stays a gap', () => {
  expect(plotted(lines(frameOf({ a: [1, null, null], b: [2, 2, null] }), { stack: 'normal' }))).toEqual([[1, 0, null], [3, 2, null]])
})

test('negative series are stacked below zero', () => {
  const frame = frameOf({ a: [3], b: [-2], c: [1], d: [-6] })
  expect(plotted(lines(frame, { stack: 'percent' })).flat()).toEqual([0.75, -0.25, 1, -1])
  expect(plotted(lines(frame, { stack: 'normal' })).flat()).toEqual([3, -2, 4, -8])
  expect(plotted(lines(frame, { stack: 'normal', overrides: [{ name: 'c', negate: true }, { name: 'd', negate: true }] })).flat()).toEqual([3, -2, -3, 9])
})

test('an override can apply to all series except some', () => {
  expect(lines(pods, { overrides: [{ except: ['a', 'c'], hidden: true }] }).map(l => l.name)).toEqual(['a', 'c'])
})

test('a gauge without a maximum includes all values', () => {
  expect(lines(frameOf({ a: [300] })).map(l => gaugeRange(l, [300, 9000]))).toEqual([[0, 9000]])
})

test('multiples of bytes are scaled', () => {
  expect([short(16384000, 'KiB'), short(0.5, 'GB'), short(2048, 'MiB/s')]).toEqual(['15.6 GiB', '500 MB', '2 GiB/s'])
})

test('a timeline merges values within a threshold, but not across a gap', () => {
  const frame = frameOf({ a: [1, 2, null, 3, 20, 30] })
  const periods = lines(frame, { thresholds: [{ color: 'green' }, { value: 10, color: 'red' }] }).flatMap(l => periodsOf(l, frame))
  expect(periods.map(p => [p.text, p.from, p.to])).toEqual([['< 10', 0, 2], ['< 10', 3, 4], ['≥ 10', 4, 5]])
})

test.each<[Partial<Panel>, number, number, number]>([
  [{}, 3600, 15, 15],
  [{ minStep: '2m' }, 3600, 120, 15],
  [{ minStep: '$step' }, 3600, 300, 15],
  [{ queries: [{ expr: 'x', intervalVariable: 'step' }] }, 3600, 300, 300],
  [{ range: '1d', maxPoints: 100 }, 86400, 900, 15],
])('%j has a range of %d, a step of %d and an interval of %d', (options, range, step, interval) => {
  const scope = new Map([['step', { values: ['5m'], shown: ['5m'] }]])
  expect(timingOf(panelOf(options), { range: 3600, end: null }, 15, 600, scope)).toEqual({ span: { range, end: null }, step, interval })
})

test('series are named by their labels or queries before the panel title', () => {
  expect(lines(frameOf({ a: [1] }), { type: 'number', title: 'T', calculation: 'name' }).map(l => l.name)).toEqual(['pod=a'])
  const frame = frameOf({ a: [1] })
  frame.rows = frame.rows.flatMap(r => [0, 1].map(query => ({ ...r, query, labels: {} })))
  expect(lines(frame, { title: 'T', queries: [{ expr: 'x' }, { expr: 'y' }] }).map(l => l.name)).toEqual(['x', 'y'])
})

test.each([[['ratio', 'ratio'], 'ratio'], [['ratio', 'bytes'], '']])('a column with the units %j has the unit "%s"', (units, want) => {
  const rows = frameOf({ a: [1], b: [2] }).rows.map((r, i) => ({ ...r, unit: units[i] ?? '' }))
  expect(tableOf(panelOf({ type: 'table' }), rows).columns.at(-1)?.show.unit).toBe(want)
})

test.each([[79.96, '79.96'], [80, '80'], [70.4, '70']])('with no decimals and a threshold of 80, %d is shown as %s', (value, want) => {
  expect(shown(value, { decimals: 0, thresholds: [{ value: 80, color: 'red' }] }).text).toBe(want)
})

test('up to five series have different hues, also after others have disappeared', () => {
  const colours = new Colours()
  const all = lines(frameOf(Object.fromEntries(Array.from({ length: 8 }, (_, i) => [`pod${i}`, [1]]))))
  const slots = colours.assign(all)
  expect([...slots.values()].slice(0, 5).sort()).toEqual([0, 1, 2, 5, 7])
  expect([...slots.values()].slice(5)).toEqual([3, 6, 4])
  const blues = all.filter(l => [0, 4].includes(slots.get(l.id) ?? -1))
  expect([...colours.assign(blues).values()].filter(slot => slot % 4 === 0)).toEqual([0])
})
