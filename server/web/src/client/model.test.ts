import { afterEach, expect, test, vi } from 'vitest'
import { FakeServer, type FakeSocket } from './fakeserver'
import { createClient, type Snapshot } from './index'
import { multiples } from './time'

const start = 1_800_000_000
const window = 120
const horizon = 10
const maxBackfill = 40
const pods = ['a', 'b', 'c']

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  vi.restoreAllMocks()
})

/** Returns a generator of numbers from 0 to 1 (Lehmer's). */
function seeded(seed: number): () => number {
  let state = seed * 7919
  return () => {
    state = state * 48271 % 2147483647
    return state / 2147483647
  }
}

/** A subscription as the server sees it. */
interface Stream {
  socket: FakeSocket
  numbers: string[] // the pods by their series numbers, which differ between sockets
  sent: number // time of the newest step
  changed: [number, number] | null
}

/** A server that follows the protocol for one subscription with a step of one second, and whose past can change. */
class Model extends FakeServer {
  now = start
  private readonly data = new Map<number, Record<string, number>>()
  private stream: Stream | null = null

  constructor(private readonly random: () => number) {
    super()
    this.valuesAt = t => this.data.get(t) ?? {}
    this.latency = () => 300 * random()
    for (const t of multiples(start - window - 1, start, 1)) this.write(t)
  }

  /** Advances by one step. With dropped set, the step is reported instead of sent. */
  tick(dropped: boolean): void {
    this.now++
    this.write(this.now)
    this.accept()
    const { stream, now } = this
    if (!stream) return
    if (dropped && stream.sent === now - 1) stream.socket.push({ type: 'dropped', id: '0', from: now, to: now })
    else for (const t of multiples(stream.sent + 1, now, 1)) this.sendStep(stream, t)
    stream.sent = now
    if (now % 5 !== 0) return
    stream.socket.push({ type: 'heartbeat', now, known: { 0: now }, ...stream.changed && { changed: { 0: stream.changed } } })
    stream.changed = null
  }

  /** Changes a past step, as late samples do. */
  rewrite(t: number): void {
    this.write(t)
    const { stream } = this
    if (!stream) return
    if (t > this.now - horizon) this.sendStep(stream, t, 1)
    else stream.changed = [Math.min(t, stream.changed?.[0] ?? t), Math.max(t, stream.changed?.[1] ?? t)]
  }

  private write(t: number): void {
    this.data.set(t, Object.fromEntries(pods.filter(() => this.random() < 0.7).map(pod => [pod, this.random()])))
  }

  private accept(): void {
    const { socket } = this
    const message = socket.messages.pop()
    if (!message) return
    const { resume = this.now } = message
    const wanted = resume + 1
    const first = Math.max(wanted, this.now - maxBackfill)
    const stream: Stream = { socket, numbers: [], sent: first - 1, changed: null }
    this.stream = stream
    socket.push({ type: 'ack', id: '0', t: first - 1 })
    if (wanted < first) socket.push({ type: 'dropped', id: '0', from: wanted, to: first - 1 })
    for (const t of multiples(resume - horizon + 1, resume, 1)) this.sendStep(stream, t, 1)
    stream.changed = [0, resume - horizon]
  }

  private sendStep({ socket, numbers }: Stream, t: number, rev?: number): void {
    const values = Object.entries(this.valuesAt(t))
    for (const [pod] of values) {
      if (numbers.includes(pod)) continue
      socket.push({ type: 'series', id: '0', series: [[numbers.length, { pod }]] })
      numbers.push(pod)
    }
    socket.push({ type: 'data', id: '0', t, rev, v: values.map(([pod, value]) => [numbers.indexOf(pod), String(value)]) })
  }
}

const cases = multiples(1, 30, 1).flatMap(seed => ['always', 'never', 'sometimes'].map(sockets => ({ seed, sockets })))

test.each(cases)('after outages, late samples and failed queries, the snapshot equals a range query (seed $seed, sockets work $sockets)', async ({ seed, sockets }) => {
  vi.useFakeTimers({ now: start * 1000, toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'] })
  const random = seeded(seed)
  vi.spyOn(Math, 'random').mockImplementation(random)
  const server = new Model(random)
  server.acceptsSockets = sockets !== 'never'
  let snapshot: Snapshot | undefined
  const stop = createClient({ url: '/' }).subscribe('x', { window, step: 1 }, s => snapshot = s)

  for (let upAt = 0, i = 0; i < 300; i++) {
    await vi.advanceTimersByTimeAsync(1000)
    server.tick(random() < 0.05)
    if (random() < 0.3) server.rewrite(server.now - Math.floor(random() ** 2 * window))
    if (random() < 0.02) {
      server.socket.close()
      upAt = i + random() ** 3 * 200
    }
    if (sockets === 'sometimes' && i < 250 && random() < 0.02) {
      server.acceptsSockets = !server.acceptsSockets
      server.socket.close()
    }
    server.up = i >= upAt
    server.status = i < 280 && random() < 0.1 ? 503 : 200
  }
  server.up = true
  // This is shorter than the window, so steps from the time of the faults are compared.
  for (let i = 0; i < 70; i++) {
    await vi.advanceTimersByTimeAsync(1000)
    server.tick(false)
  }
  await vi.advanceTimersByTimeAsync(100)
  stop()

  const polling = !server.acceptsSockets
  const newest = snapshot?.times.at(-1) ?? 0
  expect(server.now - newest).toBeLessThanOrEqual(polling ? 7 : 0)
  const times = multiples(newest - window, newest, 1)
  const series = pods.map(pod => ({ name: `{pod="${pod}"}`, labels: { pod }, values: times.map(t => server.valuesAt(t)[pod] ?? null) }))
  expect(snapshot).toEqual({ status: 'live', error: null, polling, warnings: [], times, series })
})
