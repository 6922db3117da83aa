import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { isSampled } from './band'
import { stepTimes } from './calendar'
import type { Subscription } from './client/connection'
import { timedQuery } from './dashboards/totals'
import { endedText } from './figures'
import { seconds } from './format'
import { prefer } from './preferences'
import { emptyNotice, Queries, warningsOf } from './queries'
import type { Session } from './session'
import { anchoredEnd } from './span'

const now = 1_800_000_000

beforeEach(() => {
  vi.useFakeTimers({ now: now * 1000, toFake: ['setTimeout', 'clearTimeout', 'Date'] })
  vi.stubGlobal('requestAnimationFrame', (f: () => void) => setTimeout(f, 1))
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** Returns queries whose server responds with one series. valueOf returns its value, or null if it has none. The first response has the warnings. */
function queriesWith(valueOf: (query: string, t: number) => number | null, warnings: string[] = []) {
  const requests: string[] = []
  const subscriptions: Subscription[] = []
  const answer = async (path: string, { query = '', time, start = time, end = time, step = '1' }: Record<string, string>): Promise<unknown> => {
    requests.push(query)
    await new Promise(resolve => setTimeout(resolve, 100))
    const times = stepTimes(0, Number(end) - Number(start), Number(step)).map(t => t + Number(start))
    const values = times.flatMap(t => valueOf(query, t) === null ? [] : [[t, String(valueOf(query, t))]])
    return { warnings: warnings.splice(0), data: { result: values.length === 0 ? [] : [path === 'query' ? { metric: {}, value: values[0] } : { metric: {}, values }] } }
  }
  const subscribe = (s: Subscription): () => void => {
    subscriptions.push(s)
    return () => undefined
  }
  const polls = vi.fn()
  const live = { state: { is: 'live' }, unreachable: false, interrupted: false, subscribe, hold: () => vi.fn(), verify: vi.fn(), awaitHistories: (own: Promise<void>) => own }
  const session: unknown = { server: { answer }, polls, live, units: new Map([['x', '']]), listen: vi.fn(), judge: vi.fn() }
  return { queries: new Queries(session as Session, vi.fn()), requests, subscriptions, polls }
}

/** Opens a live query over two hours, and pushes its newest step after the first request for the history. */
async function withHistory(history: () => number, warnings?: string[]) {
  const { queries, subscriptions } = queriesWith(history, warnings)
  queries.show(['x'], { range: 7200, end: null }, 60)
  await vi.advanceTimersByTimeAsync(200)
  const [{ on, result }] = subscriptions as [Subscription]
  const push = (t = now): void => {
    result.put(t, [[result.intern({}), '1']])
    on.data([], t)
  }
  on.started?.()
  push()
  return { queries, on, push }
}

function overloaded(): number {
  throw new Error('overloaded')
}

test('a live query is drawn after one request, without a frame from the socket', async () => {
  const { queries, requests } = queriesWith(() => 9000)
  queries.show(['x'], { range: 3600, end: null }, 15)
  await vi.advanceTimersByTimeAsync(200)
  expect([queries.frame.rows[0]?.values, queries.old, requests]).toEqual([Array(240).fill(9000), false, ['x']])
})

test('missing history is reported until a retry succeeds', async () => {
  const history = vi.fn(overloaded)
  const { queries, push } = await withHistory(history)
  await vi.advanceTimersByTimeAsync(1000)
  push()
  expect(queries.panes.flatMap(warningsOf)).toEqual([expect.stringMatching(/^The figures are incomplete: .*overloaded$/)])
  history.mockReturnValue(9000)
  await vi.advanceTimersByTimeAsync(1800_000)
  expect([queries.panes.flatMap(warningsOf), queries.frame.rows[0]?.max]).toEqual([[], 9000])
})

test('several gaps have one warning, until they leave the time range', async () => {
  const { queries, on, push } = await withHistory(overloaded)
  on.missing(now + 60, now + 120)
  await vi.advanceTimersByTimeAsync(1000)
  expect(queries.panes.flatMap(warningsOf)).toHaveLength(1)
  await vi.advanceTimersByTimeAsync(2.5 * 3600_000)
  push(now + 2.5 * 3600)
  await vi.advanceTimersByTimeAsync(1800_000)
  expect(queries.panes.flatMap(warningsOf)).toEqual([])
})

test('a later gap keeps the warnings of the history', async () => {
  const { queries, on } = await withHistory(() => 9000, ['partial response'])
  await vi.advanceTimersByTimeAsync(1000)
  on.missing(now + 60, now + 120)
  await vi.advanceTimersByTimeAsync(1000)
  expect(queries.panes.flatMap(warningsOf)).toEqual(['partial response'])
})

test.each([true, false])('a retry of the history does not clear the error of a subscription (ended: %s)', async ended => {
  const history = vi.fn(overloaded)
  const { queries, on } = await withHistory(history)
  on.error('too many samples', ended, 'execution')
  history.mockReturnValue(9000)
  await vi.advanceTimersByTimeAsync(60_000)
  expect(queries.panes[0]?.error).toBe('too many samples')
})

test.each([15, 30, 60, 120])('with a step of %d seconds, the maximum includes the samples after the last step', async step => {
  const { queries } = queriesWith((query, t) => query.startsWith('max_over_time') && t > now - 3600 ? 777 : 1)
  queries.show(['x'], { range: 3600, end: now - 3590 }, step, { extremes: true, statistics: true })
  await vi.advanceTimersByTimeAsync(5000)
  expect(queries.frame.rows[0]?.max).toBe(777)
})

test('with short steps that skip no samples, the maximum includes the value at the end of the range', async () => {
  const { queries } = queriesWith((query, t) => query !== 'x' ? null : t > now - 3600 ? 777 : 1)
  queries.show(['x'], { range: 3600, end: now - 3590 }, 15, { extremes: true, statistics: true })
  await vi.advanceTimersByTimeAsync(5000)
  expect(queries.frame.rows[0]?.max).toBe(777)
})

test.each([
  ['x', true, false, 6], ['x', false, false, 2], ['sum(x)', true, true, 2], ['sum(x)', false, false, 2], ['rate(x[1m])', true, false, 1],
])('%s with short steps and dense=%s has the notice: %s, and sends %d requests', async (expr, dense, notice, count) => {
  const { queries, requests } = queriesWith(query => query.includes('count_over_time') && !dense ? null : 1)
  queries.show([expr], { range: 3600, end: now - 3600 }, 15, { extremes: true, statistics: true })
  await vi.advanceTimersByTimeAsync(5000)
  expect([isSampled(queries.frame.rows, 15), requests.length]).toEqual([notice, count])
})

test('only a query that the server rejects counts as exceeding the live limits', async () => {
  const { queries, subscriptions, polls } = queriesWith(() => 1)
  queries.show([`x{a="${'a'.repeat(30_000)}"}`, 'x'], { range: 300, end: null }, 60)
  await vi.advanceTimersByTimeAsync(200)
  expect(subscriptions).toHaveLength(1)
  expect(polls).not.toHaveBeenCalled()
  subscriptions[0]?.on.error('too many subscriptions', true, 'limit')
  queries.show([], { range: 300, end: null }, 60)
  expect(polls.mock.calls).toEqual([[1], [-1]])
})

test.each([15, 1800])('with a step of %d seconds, the last window of $__range starts at the anchor', async step => {
  const from = { text: 'now/w', time: now - 86400, range: 86200 }
  const span = { range: from.range, end: null, from }
  expect([anchoredEnd(span, ['x']), anchoredEnd({ range: 60, end: null }, ['$__range'])]).toEqual([null, null])
  const { queries } = queriesWith((_, t) => t - span.range)
  queries.show(['x'], span, step, { until: anchoredEnd(span, ['increase(x[$__range])']) })
  await vi.advanceTimersByTimeAsync(5000)
  expect(queries.frame.rows[0]?.last).toBe(from.time)
})

test.each([['x > 5', 3600, true], ['x > 5', 15, false], ['x', 3600, false]])('an empty result of %s with a step of %d seconds has a notice: %s', async (expr, step, want) => {
  const { queries } = queriesWith(() => null)
  queries.show([expr], { range: 7200, end: now - 3600 }, step, { extremes: true })
  await vi.advanceTimersByTimeAsync(5000)
  expect(queries.panes.some(emptyNotice)).toBe(want)
})

test('a live view that uses $__range retries a failed load', async () => {
  const from = { text: 'now/w', time: now - 86400, range: 86200 }
  const history = vi.fn(overloaded)
  const { queries } = queriesWith(history)
  queries.show(['x'], { range: from.range, end: null, from }, 1800, { until: from.time + from.range })
  await vi.advanceTimersByTimeAsync(1000)
  expect(queries.panes[0]?.error).toContain('overloaded')
  history.mockReturnValue(7)
  await vi.advanceTimersByTimeAsync(1800_000)
  expect([queries.panes[0]?.error, queries.frame.rows[0]?.last]).toEqual(['', 7])
})

test('an ended series has the time of its last sample, not of its last point', async () => {
  const last = now - 43 * 60
  const { queries, requests } = queriesWith((query, t) => t >= last + 300 ? null : query === 'timestamp(x)' ? Math.min(t, last) : 1)
  queries.show(['x', 'sum(x)'], { range: 3600, end: now }, 15)
  await vi.advanceTimersByTimeAsync(5000)
  expect(queries.frame.rows.map(r => r.ended && endedText(r.ended))).toEqual(['ended 43m ago', 'last value 38m ago'])
  expect(requests.filter(query => query.startsWith('timestamp'))).toHaveLength(1)
})

test('an instant panel shows a new metric before its next step', async () => {
  const { queries } = queriesWith((_, t) => t >= now + 11 ? 7 : null)
  await vi.advanceTimersByTimeAsync(10_000)
  queries.show(['x'], { range: 30, end: null }, 30, { instant: true })
  await vi.advanceTimersByTimeAsync(500)
  expect(queries.frame.rows).toEqual([])
  await vi.advanceTimersByTimeAsync(3000)
  expect([queries.frame.rows[0]?.last, queries.panes[0]?.hint]).toEqual([7, null])
})

/** Opens a live query over an hour, whose history has the value 1. valueOf applies to later requests. */
async function withSteps(valueOf: (query: string, t: number) => number | null, options = {}) {
  let loaded = false
  const { queries, subscriptions, requests } = queriesWith((query, t) => loaded ? valueOf(query, t) : 1)
  queries.show(['x'], { range: 3600, end: null }, 60, options)
  await vi.advanceTimersByTimeAsync(200)
  const [{ on, result }] = subscriptions as [Subscription]
  loaded = true
  on.started?.()
  result.put(now, [[result.intern({}), '1']])
  on.data([], now)
  await vi.advanceTimersByTimeAsync(1000)
  requests.length = 0
  return { queries, on, requests }
}

test('changed steps are replaced or removed, and others are kept', async () => {
  const { queries, on } = await withSteps((_, t) => t === now - 180 ? null : 50)
  on.changed(now - 240, now - 120)
  await vi.advanceTimersByTimeAsync(1000)
  expect(queries.frame.rows[0]?.values.slice(-6)).toEqual([1, 50, null, 50, 1, 1])
})

test('notices during a reload are merged, and limited to the time range', async () => {
  const valueOf = vi.fn((_: string, t: number) => t)
  const { queries, on, requests } = await withSteps(valueOf)
  for (const t of stepTimes(now - 7200, now, 60).reverse()) on.changed(t, t)
  await vi.advanceTimersByTimeAsync(200_000)
  expect(requests).toHaveLength(2)
  expect(Math.min(...valueOf.mock.calls.map(([, t]) => t))).toBe(now - 3600)
  expect(queries.frame.rows[0]?.min).toBeGreaterThan(1)
})

test('a failed reload is reported until a retry succeeds', async () => {
  const history = vi.fn(overloaded)
  const { queries, on } = await withSteps(history)
  on.changed(0, now - 120)
  await vi.advanceTimersByTimeAsync(1000)
  expect(queries.panes.flatMap(warningsOf)).toEqual([expect.stringMatching(/^The figures may be outdated: .*overloaded$/)])
  history.mockReturnValue(50)
  await vi.advanceTimersByTimeAsync(600_000)
  expect([queries.panes.flatMap(warningsOf), queries.frame.rows[0]?.max]).toEqual([[], 50])
})

test('the extremes of changed steps are reloaded', async () => {
  let peak = 1
  const { queries, on } = await withSteps((query, t) => query.startsWith('max_over_time') && t === now - 600 ? peak : 1, { extremes: true })
  peak = 50
  on.changed(now - 600, now - 360)
  await vi.advanceTimersByTimeAsync(600_000)
  expect(queries.frame.rows[0]?.max).toBe(50)
})

test('a polled query picks up late samples', async () => {
  const { queries, on } = await withSteps((_, t) => t === now - 600 ? 50 : 1)
  on.error('too many subscriptions', true, 'limit')
  await vi.advanceTimersByTimeAsync(600_000)
  expect(queries.frame.rows[0]?.max).toBe(50)
})

/** Returns the range of a query's selector, in seconds. */
const windowOf = (query: string): number | null => seconds(/\[(.*)\]/.exec(query)?.[1] ?? '')

test('exact totals per day follow the local calendar, and end with today so far', async () => {
  const [hour, day] = [3600, 86400]
  const midnight = Date.parse('2026-03-31T00:00:00+02:00') / 1000
  vi.setSystemTime(1000 * (midnight + 6 * hour + 1))
  vi.stubGlobal('document', { documentElement: { dataset: {} }, hidden: false })
  prefer({ theme: '', zone: 'Europe/Berlin' })
  const span = { range: 4 * day, end: null }
  const timed = [timedQuery('exact_increase(x[$__interval])', new Map(), { span, step: day, localDays: true })]
  const { queries } = queriesWith(windowOf)
  queries.show(['exact_increase(x[1d])'], span, day, { localDays: true, timed })
  await vi.advanceTimersByTimeAsync(1000)
  const first = queries.frame
  await vi.advanceTimersByTimeAsync(5000)
  prefer({ theme: '', zone: '' })

  expect(first.rows[0]?.values).toEqual([day, day, 23 * hour, day, 6 * hour])
  expect([first.times.at(-1), first.rows[0]?.partial]).toEqual([midnight + day, false])
  expect(queries.frame.rows[0]?.last).toBe(6 * hour + 5)
})

test('an exact total since an anchor grows between the increments of $__range', async () => {
  vi.stubGlobal('document', { hidden: false })
  const from = { text: 'now/d', time: now - 40_100, range: 40_000 }
  const span = { range: from.range, end: null, from }
  const timed = [timedQuery('exact_increase(x[$__range])', new Map([['__range', { values: ['40000s'], shown: [] }]]), { span, step: null, localDays: false })]
  const { queries } = queriesWith(windowOf)
  queries.show(['exact_increase(x[40000s])'], { range: 120, end: null }, 120, { instant: true, until: from.time + from.range, timed })
  await vi.advanceTimersByTimeAsync(1000)
  expect(queries.frame.rows[0]?.last).toBe(40_099)
  await vi.advanceTimersByTimeAsync(5000)
  expect(queries.frame.rows[0]?.last).toBe(40_104)
  expect(queries.valuesTime()).toBe(from.time + 40_104)

  queries.show(['exact_increase(x[40060s])'], { range: 120, end: null }, 120, { instant: true, until: from.time + from.range + 60, timed })
  expect(queries.valuesTime()).toBe(from.time + 40_104)
})
