import { base } from './address'
import { observeClock, serverNow } from './clock'
import type { Labels, Result, Sample, Series } from './result'
import type { Server } from './server'

/** How the connection fares, for people to see. */
export type State =
  | { is: 'idle' | 'connecting' | 'catching up' | 'live' | 'denied' }
  | { is: 'reconnecting', at: number } // milliseconds of Date.now

/** The frames that a server sends: see the manual's page live-protocol. Unknown ones are ignored. */
type Frame =
  | { type: 'ack', id: string, t: number }
  | { type: 'series', id: string, series: [number, Labels][] }
  | { type: 'data', id: string, t: number, rev?: number, v: [number, Sample][], warnings?: string[], infos?: string[] }
  | { type: 'dropped', id: string, from: number, to: number }
  | { type: 'heartbeat', now: number, known: Record<string, number> | null, changed?: Record<string, [number, number]> }
  | { type: 'error', id?: string, errorType: string, error: string, ended?: boolean }
  | { type: 'drain' }
  | { type: 'stale' }

/** A live query. What it has seen outlives the connection, so that another one can go on. */
export interface Subscription {
  query: string
  result: Result
  range: number // seconds to begin with
  t?: number // of the newest step: where to resume
  seen?: number
  on: {
    data: (annotations: string[]) => void
    error: (text: string, ended: boolean) => void
    full: () => void // the server follows no more queries for this page, or not so many series
    missing: (from: number, to: number) => void
    changed: (from: number, to: number) => void // these steps may be outdated, and the server will not correct them
  }
}

const silence = 15_000 // the server is due to say something every 5 s
const longestWait = 30_000
const maxHeartbeatAge = 60 // seconds that a heartbeat can wait behind other frames

const backoff = (failures: number) => Math.min(longestWait, 500 * 2 ** failures) * (0.5 + Math.random())

/** Keeps one WebSocket for all live queries of the page, and resumes them after a break. */
export class Live {
  state: State = { is: 'idle' }
  unreachable = false // the connection was lost, and no later attempt has succeeded yet
  private socket: WebSocket | null = null
  private readonly subs = new Map<string, Subscription>()
  private readonly numbers = new Map<string, Map<number, Series>>() // of this connection
  private readonly behind = new Set<string>() // subscriptions that still get what was
  private readonly paused = new Map<string, number>() // timers of subscriptions that the server could not serve
  private readonly rejections = new WeakMap<Subscription, number>() // since the last data
  private readonly holders = new Set<object>() // see hold
  private next = 0
  private failures = 0
  private heard = 0
  private timer = 0 // of the next try; 0: none is due

  constructor(private readonly server: Server, private readonly changed: () => void) {
    setInterval(() => {
      if (this.socket && Date.now() - this.heard > silence) this.lost(this.socket, false)
    }, 1000)
    addEventListener('online', () => this.retry())
  }

  subscribe(s: Subscription): () => void {
    const id = String(this.next++)
    this.subs.set(id, s)
    if (this.socket?.readyState === WebSocket.OPEN) this.ask(this.socket, id, s)
    else if (!this.socket && this.timer === 0) this.connect()
    return () => {
      this.numbers.delete(id)
      this.unpause(id)
      if (!this.subs.delete(id)) return // it has ended
      this.behind.delete(id)
      if (this.socket?.readyState === WebSocket.OPEN) this.socket.send(JSON.stringify({ op: 'unsubscribe', id }))
      this.progress()
    }
  }

  /** Keeps the connection open without a subscription, so that a polled view also has a live status. It returns a function that ends this. */
  hold(): () => void {
    const holder = {}
    this.holders.add(holder)
    if (!this.socket && this.timer === 0) this.connect()
    return () => void this.holders.delete(holder)
  }

  /** Connects at once where a wait is under way, or new credentials are there. */
  retry(): void {
    if (this.socket) return
    clearTimeout(this.timer)
    this.timer = 0
    if (this.subs.size + this.holders.size > 0) this.connect()
    else this.set({ is: 'idle' })
  }

  private set(s: State): void {
    this.state = s
    if (s.is !== 'connecting') this.unreachable = s.is === 'reconnecting'
    this.changed()
  }

  private connect(): void {
    const url = new URL(`${base}api/v1/live`, location.href)
    url.protocol = url.protocol.replace('http', 'ws')
    if (this.server.team !== '') url.searchParams.set('team', this.server.team) // a WebSocket cannot have headers
    const ws = new WebSocket(url, 'strandline.v1')
    let opened = false
    this.socket = ws
    this.heard = Date.now()
    this.set({ is: 'connecting' })
    ws.onopen = () => {
      opened = true
      this.numbers.clear()
      this.behind.clear()
      for (const [id, s] of this.subs) this.ask(ws, id, s)
      this.progress()
    }
    ws.onmessage = e => {
      this.heard = Date.now()
      this.take(JSON.parse(String(e.data)) as Frame)
    }
    ws.onclose = e => this.lost(ws, !opened || e.code === 1008)
  }

  private ask(ws: WebSocket, id: string, s: Subscription): void {
    this.unpause(id)
    this.behind.add(id)
    const from = s.t === undefined ? { backfill: s.range } : { resume: s.t, backfill: s.range, seen: s.seen }
    ws.send(JSON.stringify({ op: 'subscribe', id, query: s.query, step: s.result.step, ...from }))
    this.progress()
  }

  /** Subscribes again after a delay. A new connection does so immediately. */
  private pause(id: string, s: Subscription): void {
    const n = this.rejections.get(s) ?? 0
    this.rejections.set(s, n + 1)
    this.numbers.delete(id)
    this.paused.set(id, setTimeout(() => {
      if (this.socket?.readyState === WebSocket.OPEN) this.ask(this.socket, id, s)
    }, backoff(n + 1)))
  }

  private unpause(id: string): void {
    clearTimeout(this.paused.get(id))
    this.paused.delete(id)
  }

  /** A refused handshake does not tell a page why: ask in a way that does. */
  private lost(ws: WebSocket, refused: boolean): void {
    if (this.socket !== ws) return
    this.socket = null
    ws.onclose = ws.onmessage = ws.onopen = null
    ws.close()
    const wait = backoff(this.failures++)
    this.timer = setTimeout(() => this.retry(), wait)
    this.set({ is: 'reconnecting', at: Date.now() + wait })
    if (!refused) return
    this.server.who().then(({ roles, team }) => {
      const hasTeam = this.server.team === '' || this.server.team === team
      if (roles.includes('read') && hasTeam || this.socket) return
      clearTimeout(this.timer)
      this.timer = 0
      this.set({ is: 'denied' })
    }, () => undefined) // the next try will tell
  }

  private progress(): void {
    if (this.socket?.readyState !== WebSocket.OPEN) return
    const is = this.behind.size > 0 ? 'catching up' : 'live'
    if (this.state.is !== is) this.set({ is })
  }

  private take(f: Frame): void {
    if (f.type === 'heartbeat') {
      this.failures = 0
      observeClock(f.now, maxHeartbeatAge)
      for (const id of Object.keys(f.known ?? {})) this.behind.delete(id)
      for (const [id, [from, to]] of Object.entries(f.changed ?? {})) this.subs.get(id)?.on.changed(from, to)
      this.progress()
      return
    }
    if (f.type === 'drain') {
      this.failures = 0
      return
    }
    const id = 'id' in f ? f.id ?? '' : ''
    const sub = this.subs.get(id)
    if (!sub) return // it was unsubscribed meanwhile
    switch (f.type) {
      case 'ack':
        if (sub.t !== undefined) break
        sub.t = sub.result.begun = f.t
        break
      case 'series':
        this.name(id, sub, f.series)
        break
      case 'data':
        this.rejections.delete(sub)
        this.data(id, sub, f.t, f.rev, f.v)
        sub.on.data([...f.warnings ?? [], ...f.infos ?? []])
        break
      case 'dropped':
        sub.result.begun = Math.min(sub.result.begun, f.from)
        sub.on.missing(f.from, f.to)
        break
      case 'error':
        if (f.ended && f.errorType === 'unavailable') {
          this.pause(id, sub)
          sub.on.error(f.error, false)
          break
        }
        if (f.ended) {
          this.subs.delete(id)
          this.behind.delete(id)
          this.progress()
        }
        if (f.errorType === 'limit') sub.on.full()
        else sub.on.error(f.error, f.ended === true)
        break
    }
  }

  private name(id: string, sub: Subscription, series: [number, Labels][]): void {
    let names = this.numbers.get(id)
    if (!names) this.numbers.set(id, names = new Map<number, Series>())
    for (const [n, labels] of series) names.set(n, sub.result.intern(labels))
  }

  private data(id: string, sub: Subscription, t: number, rev: number | undefined, v: [number, Sample][]): void {
    const names = this.numbers.get(id)
    const values: [Series, Sample][] = []
    for (const [n, value] of v) {
      const s = names?.get(n)
      if (s) values.push([s, value])
    }
    sub.result.put(t, values)
    sub.t = Math.max(sub.t ?? t, t)
    if (rev !== undefined) sub.seen = Math.max(sub.seen ?? 0, t + rev / 1000)
    if (this.behind.has(id) && t > serverNow() - 2 * sub.result.step - 1) {
      this.behind.delete(id)
      this.progress()
    }
  }
}
