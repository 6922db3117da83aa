import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { FakeServer } from './fakeserver'
import { createClient, type ClientOptions, type Snapshot, type SubscribeOptions } from './index'
import { multiples } from './time'

const now = 1_800_000_000

beforeEach(() => {
  vi.useFakeTimers({ now: (now + 1) * 1000, toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'] })
  vi.spyOn(Math, 'random').mockReturnValue(0.5) // no jitter
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  vi.restoreAllMocks()
})

const wait = (ms = 100) => vi.advanceTimersByTimeAsync(ms)

/** Subscribes with a window of four steps, and waits for the history and the handshake. */
async function subscribe(server: FakeServer, options: Partial<ClientOptions> = {}, range: SubscribeOptions = { window: '40s', step: 10 }, query = 'x') {
  const snapshots: Snapshot[] = []
  const client = createClient({ url: 'https://db.example/prefix', ...options })
  const stop = client.subscribe(query, range, snapshot => snapshots.push(snapshot))
  await wait()
  const push = (frame: object): void => server.socket.push({ id: '0', ...frame })
  return { client, stop, snapshots, push, last: () => snapshots.at(-1), values: () => snapshots.at(-1)?.series[0]?.values }
}

/** Returns a server with one series, whose value is 1. */
const serverWith = (fields: Partial<FakeServer> = {}): FakeServer => Object.assign(new FakeServer(), { valuesAt: () => ({ a: 1 }) }, fields)

/** Subscribes, and accepts the subscription. The request for the history is forgotten. */
async function live(options: Partial<ClientOptions> = {}, server = serverWith()) {
  const s = await subscribe(server, options)
  s.push({ type: 'ack', t: now })
  s.push({ type: 'series', series: [[7, { pod: 'a' }]] })
  await wait()
  server.requests.length = 0
  return { server, ...s }
}

test('the history is one range query, and the subscription resumes after it', async () => {
  const server = serverWith({ latency: () => 500 })
  const { last, values } = await subscribe(server)
  expect(last()).toEqual({ status: 'loading', error: null, polling: false, warnings: [], times: [], series: [] })
  expect(server.socket.messages).toEqual([])
  await wait(500)
  expect([last()?.status, values(), server.requests.length]).toEqual(['live', [1, 1, 1, 1, 1], 1])
  expect(server.socket.messages).toEqual([{ op: 'subscribe', id: '0', query: 'x', step: 10, resume: now }])
})

test.each([[2000, 2000], [60_000, 3000]])('a history that takes %d ms delays other subscriptions by %d ms', async (latency, delay) => {
  const server = serverWith({ latency: vi.fn(() => latency).mockReturnValueOnce(0) })
  const client = createClient({ url: '/' })
  for (const query of ['fast', 'slow']) client.subscribe(query, { window: 60 }, () => undefined)
  await wait(delay - 100)
  expect(server.socket.messages).toEqual([])
  await wait(200)
  expect(server.socket.messages.map(m => m.query)).toContain('fast')
})

test('a query is not polled while the server pushes its steps', async () => {
  const { server, push } = await live()
  for (const t of multiples(now + 10, now + 120, 10)) {
    await wait(10_000)
    push({ type: 'data', t, v: [[7, '1']] })
  }
  expect(server.requests).toEqual([])
})

test.each<Partial<FakeServer>>([{ acceptsSockets: false }, { holdsHandshakes: true }, {}])('a query is polled until a socket delivers frames (%o)', async fault => {
  const server = serverWith({ ...fault, valuesAt: t => ({ a: t - now }) })
  const { snapshots, last, push, values } = await subscribe(server)
  await wait(11_000)
  expect(values()).toEqual([-30, -20, -10, 0, 10])
  await wait(110_000)
  expect([last()?.polling, values()]).toEqual([true, [80, 90, 100, 110, 120]])
  expect(new Set(snapshots.map(s => s.status))).toEqual(new Set(['live']))

  Object.assign(server, { acceptsSockets: true, holdsHandshakes: false })
  while (server.socket.closed || server.socket.messages.length === 0) await wait()
  push({ type: 'ack' })
  await wait()
  expect(last()).toMatchObject({ status: 'live', polling: false })
  expect(server.socket.messages[0]?.resume).toBeGreaterThanOrEqual(now + 120)
})

test('polling reports an outage, and reloads the whole window when it ends', async () => {
  const server = serverWith({ acceptsSockets: false })
  const { snapshots, last, values } = await subscribe(server, {}, { window: '10m', step: 1 })
  await wait(121_000)
  server.up = false
  await wait(5000)
  expect(last()?.status).toBe('reconnecting')
  Object.assign(server, { up: true, valuesAt: () => ({ a: 2 }) })
  await wait(4000)
  expect([last()?.status, new Set(values())]).toEqual(['live', new Set([2])])
  expect(snapshots.map(s => s.status)).not.toContain('error')
})

test.each([true, false])('a step that fails in the history does not hide new steps (socket: %s)', async acceptsSockets => {
  const server = serverWith({ acceptsSockets, rangeFailure: from => from < now - 300 ? 'execution' : null })
  const { last, push, values } = await subscribe(server, {}, { window: '10m', step: 10 })
  expect(last()).toMatchObject({ status: 'error', error: 'execution error' })
  push({ type: 'ack', t: now })
  push({ type: 'series', series: [[0, { pod: 'a' }]] })
  push({ type: 'data', t: now + 10, v: [[0, '1']] })
  await wait(11_000)
  expect(last()).toMatchObject({ status: 'live', warnings: [expect.stringContaining('some steps are missing')] })
  expect([values()?.[0], values()?.at(-1)]).toEqual([null, 1])
})

test.each([true, false])('a request that briefly exceeds a quota is no failure (socket: %s)', async acceptsSockets => {
  const server = serverWith({ acceptsSockets, status: 429 })
  const { snapshots, last, values } = await subscribe(server)
  await wait(1500)
  server.status = 200
  await wait(1000)
  expect([last()?.warnings, values()]).toEqual([[], [1, 1, 1, 1, 1]])
  expect(new Set(snapshots.map(s => s.status))).toEqual(new Set(['loading', 'live']))
})

test('a quota that stays exceeded is reported', async () => {
  const server = serverWith({ status: 429 })
  const { last } = await subscribe(server)
  await wait(13_000) // the diagnosis is repeated too
  expect(last()?.error).toBe('error 429')
  expect(server.requests.filter(r => r.params.has('start'))).toHaveLength(5)
})

test('a slow query is polled less often', async () => {
  const server = serverWith({ acceptsSockets: false, latency: () => 4000 })
  await subscribe(server, {}, { window: '1h', step: 1 })
  await wait(30_000)
  server.requests.length = 0
  await wait(200_000)
  const polls = server.requests.filter(r => r.params.has('start') && Number(r.params.get('end')) - Number(r.params.get('start')) < 100)
  expect(polls).toHaveLength(10)
})

test('an invalid query is sent once', async () => {
  const server = serverWith({ rangeFailure: () => 'bad_data' })
  const { last } = await subscribe(server)
  await wait(10_000)
  expect(last()).toMatchObject({ status: 'error', error: 'bad_data error', warnings: [] })
  expect([server.requests.length, server.socket.messages]).toEqual([1, []])
})

test('a snapshot has named series with gaps', async () => {
  const { push, last } = await subscribe(new FakeServer())
  push({ type: 'ack', t: now })
  push({ type: 'series', series: [[0, { __name__: 'x', pod: 'b', 'a.b': '"' }], [1, { __name__: 'x' }], [2, {}], [3, { __name__: 'x.y' }]] })
  push({ type: 'data', t: now - 40, v: [[0, '1'], [2, '0'], [3, '0']] })
  push({ type: 'data', t: now - 10, v: [[0, 'NaN'], [1, '+Inf']], warnings: ['downsampled'] })
  push({ type: 'data', t: now, v: [[1, '2.5']] })
  await wait()
  expect(last()).toMatchObject({ status: 'live', warnings: ['downsampled'], times: [now - 40, now - 30, now - 20, now - 10, now] })
  expect(last()?.series.map(s => [s.name, s.values])).toEqual([
    ['x', [null, null, null, Infinity, 2.5]],
    ['x{"a.b"="\\"", pod="b"}', [1, null, null, NaN, null]],
    ['{"x.y"}', [0, null, null, null, null]],
    ['{}', [0, null, null, null, null]],
  ])
  push({ type: 'data', t: now + 40, v: [[1, '3']] })
  await wait()
  expect([last()?.warnings, last()?.series.map(s => s.name)]).toEqual([[], ['x']])
})

test('a correction yields a new snapshot, and a heartbeat does not', async () => {
  const { push, snapshots } = await live()
  const count = snapshots.length
  push({ type: 'heartbeat', now, known: { 0: now } })
  await wait()
  push({ type: 'data', t: now - 10, rev: 5, v: [[7, '2']] })
  await wait()
  expect(snapshots.slice(count - 1).map(s => s.series[0]?.values)).toEqual([[1, 1, 1, 1, 1], [1, 1, 1, 2, 1]])
})

test('a reconnect resumes with new series numbers, and keeps the data', async () => {
  const { server, push, last, values } = await live()
  push({ type: 'data', t: now - 10, rev: 10_500, v: [[7, '2']] })
  push({ type: 'heartbeat', now, known: { 0: now } })
  server.socket.close(1001)
  await wait()
  expect([last()?.status, values()]).toEqual(['reconnecting', [1, 1, 1, 2, 1]])
  await wait(1000)
  expect(server.socket.messages).toEqual([{ op: 'subscribe', id: '0', query: 'x', step: 10, resume: now, seen: now + 0.5 }])
  push({ type: 'series', series: [[0, { pod: 'a' }], [7, { pod: 'b' }]] })
  push({ type: 'data', t: now + 10, v: [[0, '3']] })
  await wait()
  expect([last()?.status, values()]).toEqual(['live', [1, 1, 2, 1, 3]])
})

test('a long break is loaded with a range query instead of being replayed', async () => {
  const { server, push, last } = await live()
  vi.setSystemTime((now + 3601) * 1000)
  await wait(2000) // the silent socket is replaced
  expect(server.sockets).toHaveLength(2)
  expect(server.socket.messages).toEqual([{ op: 'subscribe', id: '0', query: 'x', step: 10, resume: now + 3540 }])
  expect(server.requests.map(r => [r.params.get('start'), r.params.get('end')])).toEqual([[String(now + 3500), String(now + 3540)]])
  push({ type: 'ack', t: now + 3540 })
  await wait()
  expect(last()?.status).toBe('loading')
  push({ type: 'data', t: now + 3600, v: [] })
  await wait()
  expect(last()?.status).toBe('live')
})

test('the response to a reload does not replace a newer correction', async () => {
  const { server, push, values } = await live()
  server.valuesAt = () => ({ a: 2 })
  push({ type: 'heartbeat', now, changed: { 0: [0, now - 10], unknown: [0, now] } })
  push({ type: 'data', t: now - 10, rev: 5, v: [[7, '3']] })
  await wait()
  expect(values()).toEqual([2, 2, 2, 3, 1])
  expect(server.requests.map(r => r.params.get('start'))).toEqual([String(now - 40)])
})

test('the history can have a step below one second', async () => {
  const { values } = await subscribe(serverWith(), {}, { window: '700ms', step: '100ms' })
  expect(values()).toEqual([1, 1, 1, 1, 1, 1, 1, 1])
})

test('a failed reload is a warning, and a reconnect retries it immediately', async () => {
  const { server, push, last, values } = await live()
  server.status = 503
  server.valuesAt = () => ({ a: 2 })
  push({ type: 'heartbeat', now, changed: { 0: [0, now - 20] } })
  await wait()
  expect(last()).toMatchObject({ status: 'live', warnings: [expect.stringMatching(/may be outdated.*error 503$/)] })
  server.status = 200
  server.socket.close()
  await wait(1000)
  push({ type: 'ack', t: now })
  push({ type: 'heartbeat', now, known: { 0: now } })
  await wait()
  expect([last()?.warnings, values()]).toEqual([[], [2, 2, 2, 1, 1]])
})

test.each<[string, Partial<FakeServer>, string]>([
  ['unauthorized', { status: 401 }, 'error 401'],
  ['forbidden', { status: 403 }, 'error 403'],
  ['origin-not-allowed', { allowsOrigin: false }, 'add the origin'],
  ['reconnecting', { up: false }, 'unreachable'],
  ['reconnecting', { acceptsSockets: false, status: 503 }, 'error 503'],
])('the status is %s, and no other, while the server has %o', async (status, fault, message) => {
  const server = serverWith(fault)
  const { snapshots, last, push, values } = await subscribe(server)
  await wait(60_000)
  expect(snapshots.map(s => s.status).filter(s => s !== 'loading')).toEqual([status])
  expect(last()?.error).toContain(message)
  expect(server.sockets.length).toBeLessThan(10)
  Object.assign(server, { status: 200, allowsOrigin: true, up: true, acceptsSockets: true })
  while (server.socket.closed) await wait()
  push({ type: 'ack' })
  push({ type: 'data', t: now + 60, v: [] })
  push({ type: 'heartbeat', now: Date.now() / 1000, changed: { 0: [0, now + 50] } })
  await wait()
  expect([last()?.status, server.socket.messages.length, values()]).toEqual(['live', 1, [1, 1, 1, 1, null]])
})

test.each<[string, Partial<FakeServer>]>([
  ['unauthorized', { status: 401 }],
  ['origin-not-allowed', { allowsOrigin: false }],
])('a reload that is denied on an open socket has the status %s', async (status, fault) => {
  const { server, push, last } = await live()
  Object.assign(server, fault)
  push({ type: 'heartbeat', now, changed: { 0: [0, now - 20] } })
  await wait()
  expect(last()?.status).toBe(status)
})

test('the socket replays the history if the origin is only in live-origins', async () => {
  const server = serverWith({ allowsOriginForQueries: false })
  const { snapshots, push, values } = await subscribe(server)
  expect(server.socket.messages).toEqual([{ op: 'subscribe', id: '0', query: 'x', step: 10, resume: now - 50 }])

  push({ type: 'ack', t: now })
  push({ type: 'series', series: [[7, { pod: 'a' }]] })
  for (const t of multiples(now - 40, now, 10)) push({ type: 'data', t, v: [[7, '2']] })
  await wait(5000)
  expect([snapshots.map(s => s.status), values()]).toEqual([['loading', 'live'], [2, 2, 2, 2, 2]])
})

test('a revoked token is not an outage', async () => {
  const { server, snapshots, values } = await live()
  server.status = 401
  server.socket.close(1008)
  await wait(5000)
  expect(snapshots.map(s => s.status)).toEqual(['live', 'unauthorized'])
  expect(values()).toEqual([1, 1, 1, 1, 1])
})

test('each connection and request has a current token, which is not in its URL', async () => {
  let token = 'first?>\n'
  const { server, push } = await live({ url: '../db/', token: () => Promise.resolve(token), team: 'a b' })
  expect([server.socket.url.href, server.socket.protocols]).toEqual(['wss://app.example/db/api/v1/live?team=a+b', ['strandline.v1', 'bearer.Zmlyc3Q_Pg']])
  token = 'second'
  push({ type: 'heartbeat', now, changed: { 0: [0, now] } })
  await wait()
  expect(server.requests.map(r => [r.url.href, ...r.headers.values()])).toEqual([['https://app.example/db/api/v1/query_range', 'Bearer second', 'a%20b']])
})

test.each([
  [() => Promise.reject(new Error('signed out')), 'failed to get a token: signed out'],
  ['a\nb', 'the token must contain only printable ASCII characters'],
])('an unusable token is unauthorized (%#)', async (token, error) => {
  const { last } = await subscribe(new FakeServer(), { token })
  expect(last()).toMatchObject({ status: 'unauthorized', error })
})

test.each([
  ['unavailable', 'reconnecting', 2], ['bad_data', 'error', 1],
])('a subscription that ends with an error of type %s has the status %s, and is sent %d times', async (errorType, status, count) => {
  const { server, push, last } = await live()
  push({ type: 'error', errorType, error: 'failed', ended: true })
  await wait(2000)
  expect(last()).toMatchObject({ status, error: 'failed' })
  expect(server.socket.messages.map(m => m.op)).toEqual(Array(count).fill('subscribe'))
})

test('a query that exceeds a live limit is polled', async () => {
  const { server, push, last, values } = await live()
  server.valuesAt = () => ({ a: 2 })
  push({ type: 'error', errorType: 'limit', error: 'too many subscriptions', ended: true })
  await wait(11_000)
  expect(last()).toMatchObject({ status: 'live', polling: true })
  expect([values(), server.socket.messages.length]).toEqual([[2, 2, 2, 2, 2], 1])
})

test('a subscription that is accepted again is live before its next step', async () => {
  const { push, last } = await live()
  push({ type: 'error', errorType: 'unavailable', error: 'failed', ended: true })
  await wait(5000)
  push({ type: 'ack', t: now })
  push({ type: 'heartbeat', now: now + 5, known: { 0: now } })
  await wait()
  expect(last()).toMatchObject({ status: 'live', error: null })
})

test('the next step clears the error of a step', async () => {
  const { server, push, last, values } = await live()
  server.valuesAt = () => ({})
  push({ type: 'error', errorType: 'execution', error: 'failed', t: now + 10 })
  await wait()
  expect(last()?.status).toBe('error')
  push({ type: 'data', t: now + 20, v: [[7, '2']] })
  await wait()
  expect([last()?.status, values()]).toEqual(['live', [1, 1, 1, null, 2]])
})

test.each([
  { type: 'data', t: now, rev: 5, v: [[7, '1']] },
  { type: 'ack', t: now },
])('a failed correction is reloaded, or is a warning, once a frame of type $type clears the error', async frame => {
  const { server, push, last, values } = await live()
  server.status = 422
  server.valuesAt = () => ({ a: 2 })
  push({ type: 'error', errorType: 'execution', error: 'failed', t: now - 10 })
  push(frame)
  await wait()
  expect(last()?.warnings).toEqual([expect.stringMatching(/may be outdated.*error 422$/)])
  server.status = 200
  await wait(11_000)
  expect([last()?.warnings, values()]).toEqual([[], [1, 1, 1, 2, 1]])
})

test('a query whose every step fails sends no range query until a step succeeds', async () => {
  const { server, push, last, values } = await live()
  server.valuesAt = () => ({ a: 2 })
  for (const t of multiples(now + 10, now + 300, 10)) {
    await wait(10_000)
    push({ type: 'error', errorType: 'execution', error: 'duplicate series', t })
  }
  expect([last()?.status, server.requests.length]).toEqual(['error', 0])
  push({ type: 'data', t: now + 310, v: [[7, '1']] })
  await wait()
  expect([last()?.status, values(), server.requests.length]).toEqual(['live', [2, 2, 2, 2, 1], 1])
})

test.each([
  ['unavailable', [], 0],
  ['timeout', [], 0],
  ['execution', [{ type: 'dropped', from: now + 10, to: now + 10 }], 1],
])('a step that fails with %s and is delivered later or dropped is not loaded twice', async (errorType, frames, count) => {
  const { server, push } = await live()
  push({ type: 'error', errorType, error: 'failed', t: now + 10 })
  frames.forEach(push)
  push({ type: 'data', t: now + 20, v: [[7, '1']] })
  await wait()
  expect(server.requests).toHaveLength(count)
})

test('a new subscription on the same socket does not end the backoff of a repair', async () => {
  const { server, push } = await live()
  server.status = 503
  push({ type: 'dropped', from: now - 20, to: now - 20 })
  push({ type: 'error', errorType: 'unavailable', error: 'memory', ended: true })
  await wait(1100)
  push({ type: 'ack', t: now })
  await wait()
  expect([server.socket.messages.length, server.requests.length]).toEqual([2, 1])
})

test('the backoff of a subscription grows until it has run for a while', async () => {
  const { server, push } = await live()
  const pauses: number[] = []
  for (const lifetime of [0, 0, 0, 40, 0]) {
    push({ type: 'ack', t: now })
    push({ type: 'data', t: now, rev: 5, v: [[7, '1']] })
    for (let i = 0; i < lifetime; i++) {
      push({ type: 'heartbeat', now: Date.now() / 1000 })
      await wait(1000)
    }
    push({ type: 'error', errorType: 'unavailable', error: 'memory', ended: true })
    const ended = Date.now()
    server.socket.messages.length = 0
    while (server.socket.messages.length === 0) await wait()
    pauses.push(Date.now() - ended)
  }
  expect(pauses).toEqual([1000, 2000, 4000, 1000, 2000])
})

test.each([0, -3600, 3600])('the status follows the age of the newest step if the browser clock is off by %d s', async skew => {
  vi.setSystemTime((now + 1 + skew) * 1000)
  const { push, last } = await live({}, serverWith({ skew }))
  expect(last()?.times).toEqual(multiples(now - 40, now, 10))
  const statuses = [last()?.status]
  for (const [time, known] of [[now, now], [now + 600, now], [now + 605, now + 300], [now + 610, now + 600]]) {
    push({ type: 'heartbeat', now: time, known: { 0: known } })
    await wait()
    statuses.push(last()?.status)
  }
  expect(statuses).toEqual(['live', 'live', 'loading', 'loading', 'live'])
})

test('subscriptions share a socket, and the last one leaves no socket, timer or callback behind', async () => {
  const { server, client, stop, push, snapshots } = await live()
  const stopOther = client.subscribe('y', { window: '1h' }, () => undefined)
  server.status = 503
  push({ type: 'dropped', from: now - 20, to: now })
  push({ type: 'error', errorType: 'unavailable', error: 'failed', ended: true })
  await wait()
  const count = snapshots.length
  stop()
  await wait(5000)
  expect(server.socket.messages.slice(1)).toEqual([{ op: 'subscribe', id: '1', query: 'y', step: 10, resume: now }, { op: 'unsubscribe', id: '0' }])
  expect(server.socket.closed).toBe(false)
  stopOther()
  await wait(5000)
  expect([server.sockets.map(s => s.closed), vi.getTimerCount(), snapshots.length]).toEqual([[true], 0, count])
})

test.each([['topk(3, x @ end())', true], ['rate(x[step()])', true], ['x{a="end()"} # range()', false]])('%s is polled: %s', async (query, polling) => {
  const server = serverWith()
  const { last } = await subscribe(server, {}, { window: 60 }, query)
  expect(last()).toMatchObject({ status: 'live', polling })
  expect(server.socket.messages).toHaveLength(polling ? 0 : 1)
})

test.each([{ window: '15 minutes' }, { window: 0 }, { window: -1 }, { window: NaN }, { window: '1d', step: '1s' }, { window: 5, step: 10 }])('the options %o are rejected', options => {
  expect(() => createClient({ url: '/' }).subscribe('x', options, () => undefined)).toThrow(RangeError)
})
