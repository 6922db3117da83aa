import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { lateMessage, Poll, type Interval } from './poll'
import { ServerError } from './server'

const page = { hidden: false }

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'] })
  page.hidden = false
  vi.stubGlobal('document', page)
})

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

const advance = (seconds: number): Promise<unknown> => vi.advanceTimersByTimeAsync(1000 * seconds)

/** Starts a poll whose value is the number of its request. The server's fields apply to the requests that start later. */
async function start(interval: Interval<number> = 5000, predecessor?: Poll<number>) {
  const server = { latency: predecessor ? 1e6 : 0, error: null as Error | null, requests: 0 }
  const poll = new Poll(async () => {
    const { latency, error } = server
    const number = ++server.requests
    if (latency > 0) await new Promise(resolve => setTimeout(resolve, 1000 * latency))
    if (error) throw error
    return number
  }, interval, { changed: () => undefined, failed: () => undefined }, predecessor)
  poll.again()
  await advance(0)
  return { poll, server }
}

test('a value is stale 10 seconds after its successor was due, until that arrives', async () => {
  const { poll, server } = await start()
  server.latency = 40
  await advance(14)
  expect(poll.stale).toBe(false)
  await advance(2)
  expect(poll).toMatchObject({ stale: true, data: 1, error: lateMessage })
  await advance(30)
  expect(poll).toMatchObject({ stale: false, data: 2, error: '' })
})

test('a request that never completes is replaced, and a slow one completes eventually', async () => {
  const { poll, server } = await start()
  server.latency = 100
  await advance(180)
  expect(poll).toMatchObject({ stale: false, data: 4 })
})

test('a request to a frozen node is overtaken by a second one, and its late response is ignored', async () => {
  const { poll, server } = await start()
  server.latency = 12
  await advance(14)
  server.latency = 0
  await advance(4)
  expect(poll).toMatchObject({ stale: false, data: 3 })
})

test('a slow request survives the failure of its competitor, and is not doubled again', async () => {
  const { poll, server } = await start()
  server.latency = 40
  await advance(14)
  Object.assign(server, { latency: 0, error: new ServerError(429, '', 'busy') })
  await advance(32)
  expect(poll).toMatchObject({ stale: false, data: 2 })
  Object.assign(server, { latency: 40, error: null })
  await advance(70)
  expect(poll).toMatchObject({ stale: false, data: 4 })
  expect(server.requests).toBe(4)
})

test('a server that is steadily slow is not late, and is polled less often', async () => {
  const { poll, server } = await start()
  server.latency = 8
  for (let i = 0; i < 200; i++) {
    await advance(1)
    expect(poll.stale).toBe(false)
  }
  expect(server.requests).toBe(7) // 8 s for each, and a pause of 30 s
})

test('a slow failure does not delay the next request', async () => {
  const { poll, server } = await start()
  Object.assign(server, { latency: 6, error: new ServerError(504, '', 'timeout') })
  await advance(11)
  expect(poll).toMatchObject({ stale: true, error: 'timeout' })
  Object.assign(server, { latency: 0, error: null })
  await advance(5)
  expect(poll).toMatchObject({ stale: false, data: 3 })
})

test('requests that replace each other do not postpone the deadline', async () => {
  const { poll, server } = await start()
  server.latency = 1e6
  for (let i = 0; i < 5; i++) {
    poll.again()
    await advance(4)
  }
  expect(poll.stale).toBe(true)
})

test('a value keeps its deadline when the parameters change', async () => {
  const first = await start()
  first.poll.close()
  await advance(12)
  const { poll } = await start(5000, first.poll)
  await advance(4)
  expect(poll).toMatchObject({ stale: true, data: 1, loaded: false })
})

test('a hidden tab sends no requests, and its old value is stale shortly after it is shown', async () => {
  const { poll, server } = await start()
  page.hidden = true
  await advance(3600)
  expect(server.requests).toBe(1)
  page.hidden = false
  server.latency = 1e6
  poll.resume()
  await advance(2)
  expect(poll.stale).toBe(true)
})

test.each([
  [new TypeError('Failed to fetch'), 2],
  [new ServerError(502, '', 'proxy'), 2],
  [new ServerError(503, 'unavailable', 'starting'), 2],
  [new ServerError(503, 'timeout', 'query timed out'), 1],
  [new ServerError(400, 'bad_data', 'parse error'), 1],
])('a single request is repeated only after an outage: %s', async (error, want) => {
  const { poll, server } = await start(0)
  Object.assign(server, { error, requests: 0 })
  poll.again()
  server.error = null
  await advance(600)
  expect(server.requests).toBe(want)
})
