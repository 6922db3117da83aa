import { afterEach, expect, test, vi } from 'vitest'
import { Live } from './live'
import type { Result } from './result'
import type { Server } from './server'

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** Subscribes over a fake connection. */
function connect() {
  const sent: unknown[] = []
  const socket = {
    readyState: 1,
    onopen: (): void => undefined,
    onmessage: vi.fn<(e: { data: string }) => void>(),
    send: (text: string) => sent.push(JSON.parse(text)),
  }
  vi.useFakeTimers()
  vi.stubGlobal('WebSocket', Object.assign(function () { return socket }, { OPEN: 1 }))
  vi.stubGlobal('location', { href: 'http://localhost/' })
  vi.stubGlobal('addEventListener', vi.fn())
  const on = { data: vi.fn(), error: vi.fn(), full: vi.fn(), missing: vi.fn(), changed: vi.fn() }
  const result = Object.create({ step: 1 }) as Result
  const unsubscribe = new Live(Object.create(null) as Server, vi.fn()).subscribe({ query: 'up', range: 60, t: 100, result, on })
  socket.onopen()
  return { sent, on, unsubscribe, receive: (frame: object) => socket.onmessage({ data: JSON.stringify(frame) }) }
}

/** Subscribes, and lets the server end the subscription with an error. */
function failWith(errorType: string) {
  const connection = connect()
  connection.receive({ type: 'error', id: '0', errorType, error: 'failed', ended: true })
  return connection
}

const request = { op: 'subscribe', id: '0', query: 'up', step: 1, resume: 100, backfill: 60 }

test.each([
  ['unavailable', [request, request], false],
  ['bad_data', [request], true],
])('the requests after an error of type %s', (errorType, want, ended) => {
  const { sent, on } = failWith(errorType)
  expect(sent).toEqual([request])
  vi.advanceTimersByTime(5000)
  expect(sent).toEqual(want)
  expect(on.error).toHaveBeenCalledWith('failed', ended)
})

test('unsubscribing cancels the retry', () => {
  const { sent, unsubscribe } = failWith('unavailable')
  unsubscribe()
  vi.advanceTimersByTime(5000)
  expect(sent).toEqual([request, { op: 'unsubscribe', id: '0' }])
})

test('a heartbeat reports changed steps to their subscription', () => {
  const { on, receive } = connect()
  receive({ type: 'heartbeat', now: Date.now() / 1000 })
  receive({ type: 'heartbeat', now: Date.now() / 1000, changed: { 0: [10, 20], unknown: [30, 40] } })
  expect(on.changed.mock.calls).toEqual([[10, 20]])
})
