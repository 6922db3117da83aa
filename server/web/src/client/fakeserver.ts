import { vi } from 'vitest'
import { multiples } from './time'

/** A subscribe or unsubscribe message. */
export interface Message { op: string, id: string, query: string, step: number, resume?: number, seen?: number }

/** The server's side of a WebSocket. */
export class FakeSocket {
  readonly messages: Message[] = []
  closed = false
  onopen: (() => void) | null = null
  onmessage: ((e: { data: string }) => void) | null = null
  onclose: ((e: { code: number }) => void) | null = null

  constructor(readonly url: URL, readonly protocols: string[]) {}

  send(text: string): void {
    this.messages.push(JSON.parse(text) as Message)
  }

  close(code = 1006): void {
    this.closed = true
    this.onclose?.({ code })
  }

  push(frame: object): void {
    if (!this.closed) this.onmessage?.({ data: JSON.stringify(frame) })
  }
}

/** Replaces WebSocket and fetch in tests of the client. It responds to queries, but the test sends all frames. */
export class FakeServer {
  readonly sockets: FakeSocket[] = []
  readonly requests: { url: URL, headers: Headers, params: URLSearchParams }[] = []
  up = true
  allowsOrigin = true
  allowsOriginForQueries = true
  acceptsSockets = true
  holdsHandshakes = false // a socket neither opens nor fails
  skew = 0 // seconds that the browser's clock is ahead
  status = 200 // of queries
  rangeFailure: (from: number, to: number) => string | null = () => null // the errorType of a range query
  latency = (): number => 10 // ms between the evaluation of a query and its response
  /** Returns the values at a time, by the label pod. */
  valuesAt: (t: number) => Record<string, number> = () => ({})

  constructor() {
    const open = (url: URL, protocols: string[]): FakeSocket => this.open(url, protocols)
    vi.stubGlobal('WebSocket', function (url: URL, protocols: string[]) { return open(url, protocols) })
    vi.stubGlobal('fetch', (url: URL, init: RequestInit) => this.fetch(url, init))
    vi.stubGlobal('location', { href: 'https://app.example/shop/' })
    vi.stubGlobal('addEventListener', () => undefined)
    vi.stubGlobal('removeEventListener', () => undefined)
    vi.stubGlobal('requestAnimationFrame', (f: () => void) => setTimeout(f, 1))
  }

  /** The newest socket. */
  get socket(): FakeSocket {
    const socket = this.sockets.at(-1)
    if (!socket) throw new Error('the client has not opened a socket')
    return socket
  }

  private open(url: URL, protocols: string[]): FakeSocket {
    const socket = new FakeSocket(url, protocols)
    this.sockets.push(socket)
    setTimeout(() => {
      if (this.holdsHandshakes) return
      if (this.up && this.allowsOrigin && this.acceptsSockets && ![401, 403].includes(this.status)) socket.onopen?.()
      else socket.close()
    }, 1)
    return socket
  }

  private async fetch(url: URL, init: RequestInit): Promise<unknown> {
    const params = new URLSearchParams(init.body as URLSearchParams | undefined)
    this.requests.push({ url, headers: new Headers(init.headers), params })
    const response = this.respond(url.pathname, params)
    await new Promise(resolve => setTimeout(resolve, this.latency()))
    if (!response) throw new TypeError('Failed to fetch')
    const headers = new Headers({ Date: new Date(Date.now() - 1000 * this.skew).toUTCString() })
    return { status: response.status, headers, json: () => Promise.resolve(response.body) }
  }

  /** Returns null for a network or CORS error. */
  private respond(path: string, params: URLSearchParams): { status: number, body: object | null } | null {
    if (!this.up) return null
    const allowsOrigin = this.allowsOrigin && this.allowsOriginForQueries
    if (path.endsWith('/live/origin')) return allowsOrigin ? { status: 204, body: null } : { status: 403, body: { error: 'add the origin' } }
    if (!allowsOrigin) return null
    if (this.status !== 200) return { status: this.status, body: { status: 'error', error: `error ${this.status}` } }
    const errorType = params.has('start') ? this.rangeFailure(Number(params.get('start')), Number(params.get('end'))) : null
    if (errorType !== null) return { status: 422, body: { status: 'error', errorType, error: `${errorType === 'bad_data' ? 'invalid parameter "query": ' : ''}${errorType} error` } }
    const data = path.endsWith('/query_range') ? this.matrix(params) : {}
    return { status: 200, body: { status: 'success', data } }
  }

  private matrix(params: URLSearchParams): object {
    const byPod = new Map<string, [number, string][]>()
    const step = parseInt(params.get('step') ?? '') / 1000
    for (const t of multiples(Number(params.get('start')), Number(params.get('end')), step)) {
      for (const [pod, value] of Object.entries(this.valuesAt(t))) byPod.set(pod, [...byPod.get(pod) ?? [], [t, String(value)]])
    }
    return { result: [...byPod].map(([pod, values]) => ({ metric: { pod }, values })) }
  }
}
