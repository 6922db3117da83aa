import { isOverdue, Lag } from './lag'
import type { Labels, Sample, Series, Steps } from './steps'
import type { Clock } from './time'
import { sleep } from './wait'

/** The state of a connection. It is polling while only plain HTTP works. It stays denied until retry, hold or subscribe is called. */
export type State =
  | { is: 'idle' | 'connecting' | 'catching up' | 'live' | 'polling' | 'denied' }
  | { is: 'reconnecting', at: number } // milliseconds of Date.now

/** The reason why neither the socket nor plain HTTP works. */
export interface Diagnosis {
  cause: 'outage' | 'unauthorized' | 'forbidden' | 'origin-not-allowed'
  message?: string
}

/** The frames of the server; see the manual's page live-protocol. Other types are ignored. */
type Frame =
  | { type: 'ack', id: string, t: number }
  | { type: 'series', id: string, series: [number, Labels][] }
  | { type: 'data', id: string, t: number, rev?: number, v: [number, Sample][], warnings?: string[], infos?: string[] }
  | { type: 'dropped', id: string, from: number, to: number }
  | { type: 'heartbeat', now: number, known: Record<string, number> | null, changed?: Record<string, [number, number]> }
  | { type: 'error', id?: string, t?: number, errorType: string, error: string, ended?: boolean }
  | { type: 'drain' }

/** A live query. Its steps are stored in result. */
export interface Subscription {
  query: string
  result: Steps
  /** Returns the time after which the steps continue. Without it, they start at the next step. */
  resume?: () => number
  on: {
    /** The server has accepted the subscription, for the first time, after a reconnect or after a rejection. */
    started?: () => void
    /** The socket was lost, or the server has rejected the subscription. */
    interrupted?: () => void
    /** The subscription has fallen behind the server's clock, or has caught up. */
    catchingUp?: (behind: boolean) => void
    data: (annotations: string[], t: number) => void
    error: (message: string, ended: boolean, type: string) => void
    /** The server will not send these steps. */
    missing: (from: number, to: number) => void
    /** These steps have failed or may be outdated, and the server will not correct them. */
    changed: (from: number, to: number) => void
  }
}

/** The program that uses a connection. */
export interface Host {
  clock: Clock
  /** Whether to keep reconnecting after access was denied. */
  retriesDenied: boolean
  /** Returns a new socket from openSocket. */
  open: () => Promise<WebSocket>
  /** Checks whether plain HTTP requests work, and returns null if they do. A failure means an outage. */
  diagnose: () => Promise<Diagnosis | null>
  /** Is called when the state or the diagnosis has changed. */
  changed: () => void
}

/** The progress of a subscription, which outlives a socket. */
interface Entry {
  sub: Subscription
  seen: number | undefined // of the newest correction
  series: Map<number, Series> // by their numbers on the current socket
  behind: boolean // its newest step is not current
  lag: Lag
  failed: { from: number, to: number } | null // steps that the server will not evaluate again; see reportFailedSteps
  accepted: number | null // time of the ack in milliseconds of Date.now, until the subscription is rejected
  rejections: number // since it last ran for minStableTime
  timer: number // of the next attempt after a rejection
}

/** One attempt to connect, and its socket. */
interface Link {
  socket: WebSocket | null // null until the host has opened it
  opened: boolean
  established: boolean // a frame has arrived; a proxy can complete the handshake and then hold back all frames
  received: number // time of the latest frame, in milliseconds of Date.now
  watchdog: number
}

export const diagnosisTimeout = 10_000 // ms
const maxSilence = 15_000 // ms; the server sends a heartbeat every 5 s
const maxHistoryWait = 3000 // ms; see awaitHistories
const maxBackoff = 30_000 // ms
const minStableTime = 30_000 // ms for which a subscription must run to reset its backoff
const maxHeartbeatAge = 60 // seconds that a heartbeat can wait behind other frames
const closePolicyViolation = 1008

const backoff = (failures: number): number => Math.min(maxBackoff, 500 * 2 ** failures) * (0.5 + Math.random())

/** Returns the unpadded base64url of a text in UTF-8. */
function base64url(text: string): string {
  const base64 = btoa(String.fromCharCode(...new TextEncoder().encode(text)))
  return base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** Opens a socket to the server at a URL that ends in a slash. A WebSocket cannot have headers, so the token is a subprotocol. */
export function openSocket(base: URL, team: string, token = ''): WebSocket {
  const url = new URL('api/v1/live', base)
  url.protocol = url.protocol.replace('http', 'ws')
  if (team !== '') url.searchParams.set('team', team)
  const protocols = ['strandline.v1']
  if (token !== '') protocols.push(`bearer.${base64url(token)}`)
  return new WebSocket(url, protocols)
}

/** Runs subscriptions over one WebSocket, and resumes them after a reconnect. Without a socket, it finds out whether plain HTTP works. */
export class Connection {
  state: State = { is: 'idle' }
  diagnosis: Diagnosis | null = null // of the latest failure, until the socket or plain HTTP works
  private link: Link | null = null
  private readonly entries = new Map<string, Entry>() // by ID
  private readonly holders = new Set<{ recovered: () => void }>() // see hold
  private readonly histories = new Set<Promise<void>>() // in flight
  private nextID = 0
  private failures = 0
  private socketFailed = false // since the last frame
  private polling = false // the socket has failed, and plain HTTP works
  private verification: Promise<void> | null = null // in flight; it is obsolete once it has been replaced
  private nextAttempt: { timer: number, at: number } | null = null

  constructor(private readonly host: Host) {}

  /** Whether no data can arrive, because of an outage or denied access. */
  get interrupted(): boolean {
    return this.diagnosis !== null
  }

  /** Whether no data can arrive, for a reason other than denied access. */
  get unreachable(): boolean {
    return this.diagnosis?.cause === 'outage'
  }

  /** Starts a subscription, and returns a function that ends it. */
  subscribe(sub: Subscription): () => void {
    const id = String(this.nextID++)
    const entry: Entry = {
      sub, seen: undefined, series: new Map(), behind: false, lag: new Lag(sub.result.step), failed: null, accepted: null, rejections: 0, timer: 0,
    }
    this.entries.set(id, entry)
    this.request(id, entry)
    this.ensureConnecting()
    return () => {
      clearTimeout(entry.timer)
      if (!this.entries.delete(id)) return // it has already ended
      this.send({ op: 'unsubscribe', id })
      this.updateState()
    }
  }

  /** Keeps the connection open, and calls recovered whenever an interruption ends. It returns a function that ends this. */
  hold(recovered: () => void): () => void {
    const holder = { recovered }
    this.holders.add(holder)
    this.ensureConnecting()
    return () => void this.holders.delete(holder)
  }

  /**
   * Waits for the history of a query, and then briefly for the others that are in flight. Starting a subscription is
   * expensive for the server, and would delay their first paint.
   */
  async awaitHistories(own: Promise<void>, signal: AbortSignal): Promise<void> {
    this.histories.add(own)
    await own
    this.histories.delete(own)

    if (this.histories.size > 0) await Promise.race([Promise.all(this.histories), sleep(maxHistoryWait, signal)])
  }

  /** Updates the diagnosis after a request has failed. It does nothing while the socket works, and concurrent calls share one check. */
  verify(): Promise<void> {
    if (this.link?.established) return Promise.resolve()
    if (this.verification) return this.verification

    const verification: Promise<void> = this.host.diagnose().catch((): Diagnosis => ({ cause: 'outage' })).then(diagnosis => {
      if (this.verification === verification) this.applyDiagnosis(diagnosis)
    })
    this.verification = verification
    return verification
  }

  /** Connects immediately instead of after the backoff, for example because there are new credentials. */
  readonly retry = (): void => {
    if (this.link) return
    this.cancelRetry()
    if (this.isUsed()) this.connect()
    else this.closeIfUnused()
  }

  /** Closes the socket and stops all timers, unless there is a subscription or a holder. */
  closeIfUnused(): void {
    if (this.isUsed()) return
    this.cancelRetry()
    this.closeLink()
    this.failures = 0
    this.socketFailed = false
    this.setDiagnosis(null)
  }

  private isUsed(): boolean {
    return this.entries.size + this.holders.size > 0
  }

  private currentState(): State {
    if (this.link?.established) return { is: [...this.entries.values()].some(entry => entry.behind) ? 'catching up' : 'live' }
    if (this.polling) return { is: 'polling' }
    if (this.nextAttempt && this.diagnosis) return { is: 'reconnecting', at: this.nextAttempt.at }
    if (this.link || this.nextAttempt) return { is: 'connecting' }
    return { is: this.diagnosis ? 'denied' : 'idle' }
  }

  private updateState(): void {
    const state = this.currentState()
    if (state.is === this.state.is) return
    this.state = state
    this.host.changed()
  }

  private setDiagnosis(diagnosis: Diagnosis | null): void {
    const hasRecovered = this.interrupted && !diagnosis
    this.diagnosis = diagnosis
    this.verification = null
    this.polling = this.socketFailed && !diagnosis
    this.state = this.currentState()

    if (hasRecovered) for (const holder of this.holders) holder.recovered()
    this.host.changed()
  }

  /** Records the result of a check, and adapts the attempts to open a socket. */
  private applyDiagnosis(diagnosis: Diagnosis | null): void {
    const isDenied = diagnosis !== null && diagnosis.cause !== 'outage'
    const startsOrEndsOutage = (diagnosis !== null) !== this.interrupted
    if (isDenied && !this.host.retriesDenied) {
      this.cancelRetry()
      this.closeLink()
    } else if (startsOrEndsOutage) {
      // The backoff is at its maximum after a while of polling or of an outage, which would delay the recovery.
      this.failures = 0
      if (!this.link) this.scheduleRetry()
    }
    this.setDiagnosis(diagnosis)
  }

  private ensureConnecting(): void {
    if (!this.link && !this.nextAttempt) this.connect()
  }

  private connect(): void {
    const link: Link = { socket: null, opened: false, established: false, received: Date.now(), watchdog: 0 }
    link.watchdog = setInterval(() => {
      if (Date.now() - link.received > maxSilence) this.lose(link)
    }, 1000)
    this.link = link
    this.updateState()
    this.host.open().then(socket => this.attach(link, socket), () => this.lose(link))
  }

  private attach(link: Link, socket: WebSocket): void {
    if (this.link !== link) {
      socket.close()
      return
    }
    link.socket = socket
    socket.onopen = () => {
      link.opened = true
      for (const [id, entry] of this.entries) this.request(id, entry)
    }
    socket.onmessage = e => {
      link.received = Date.now()
      if (!link.established) this.establish(link)
      this.handle(JSON.parse(String(e.data)) as Frame)
    }
    socket.onclose = e => this.lose(link, e.code === closePolicyViolation)
  }

  private establish(link: Link): void {
    link.established = true
    this.socketFailed = false
    this.setDiagnosis(null)
  }

  private closeLink(): void {
    const socket = this.link?.socket
    clearInterval(this.link?.watchdog)
    this.link = null
    if (!socket) return
    socket.onopen = null
    socket.onmessage = null
    socket.onclose = null
    socket.close()
  }

  /** Discards a link and schedules the next attempt. revoked is set if the server has closed it to deny access. */
  private lose(link: Link, revoked = false): void {
    if (this.link !== link) return
    this.closeLink()
    this.socketFailed = true
    this.scheduleRetry()
    for (const entry of this.entries.values()) this.interrupt(entry)

    if (link.established && !revoked) {
      this.setDiagnosis({ cause: 'outage' })
      return
    }
    // A browser does not reveal why a handshake has failed.
    void this.verify()
    this.updateState()
  }

  private scheduleRetry(): void {
    this.cancelRetry()
    const wait = backoff(this.failures++)
    this.nextAttempt = { timer: setTimeout(this.retry, wait), at: Date.now() + wait }
    addEventListener('online', this.retry)
  }

  private cancelRetry(): void {
    clearTimeout(this.nextAttempt?.timer)
    this.nextAttempt = null
    removeEventListener('online', this.retry)
  }

  /** Does nothing without an open socket. The next one sends all subscriptions again. */
  private send(message: object): void {
    if (this.link?.opened) this.link.socket?.send(JSON.stringify(message))
  }

  private request(id: string, entry: Entry): void {
    if (!this.link?.opened) return
    clearTimeout(entry.timer)
    entry.series.clear()

    const { query, result: { step } } = entry.sub
    const resume = entry.sub.resume?.()
    this.send({ op: 'subscribe', id, query, step, ...resume !== undefined && { resume, seen: entry.seen } })
    this.setBehind(entry, resume !== undefined && isOverdue(resume, step, this.host.clock.now()))
  }

  private interrupt(entry: Entry): void {
    entry.sub.on.interrupted?.()
    this.setBehind(entry, false)
  }

  private setBehind(entry: Entry, behind: boolean): void {
    if (entry.behind === behind) return
    entry.behind = behind
    entry.sub.on.catchingUp?.(behind)
    this.updateState()
  }

  private handle(f: Frame): void {
    if (f.type === 'drain') {
      this.failures = 0
      return
    }
    if (f.type === 'heartbeat') {
      this.handleHeartbeat(f)
      return
    }
    const id = f.id ?? ''
    const entry = this.entries.get(id)
    if (!entry) return // it was unsubscribed in the meantime
    const { result, on } = entry.sub
    switch (f.type) {
      case 'ack':
        this.handleAck(entry)
        break
      case 'series':
        for (const [n, labels] of f.series) entry.series.set(n, result.intern(labels))
        break
      case 'data':
        this.handleData(entry, f)
        break
      case 'dropped':
        if (entry.failed && f.from <= entry.failed.from && entry.failed.to <= f.to) entry.failed = null
        on.missing(f.from, f.to)
        break
      case 'error':
        this.handleError(id, entry, f)
        break
    }
  }

  private handleAck(entry: Entry): void {
    entry.accepted = Date.now()
    entry.sub.on.started?.()
    this.reportFailedSteps(entry)
  }

  private handleHeartbeat({ now, known, changed = {} }: Frame & { type: 'heartbeat' }): void {
    this.failures = 0
    this.host.clock.observe(now, maxHeartbeatAge)
    for (const [id, entry] of this.entries) {
      const newest = known?.[id]
      if (newest !== undefined) {
        entry.lag.observe(now, newest)
        this.setBehind(entry, entry.lag.behind)
      }
      const range = changed[id]
      if (range) entry.sub.on.changed(...range)
    }
  }

  private handleData(entry: Entry, { t, rev, v, warnings = [], infos = [] }: Frame & { type: 'data' }): void {
    const { result, on } = entry.sub
    const values: [Series, Sample][] = []
    for (const [n, value] of v) {
      const series = entry.series.get(n)
      if (series) values.push([series, value])
    }
    result.put(t, values)
    if (rev !== undefined) entry.seen = Math.max(entry.seen ?? 0, t + rev / 1000)
    if (!isOverdue(t, result.step, this.host.clock.now())) this.setBehind(entry, false)
    on.data([...warnings, ...infos], t)
    this.reportFailedSteps(entry)
  }

  /**
   * Reports the failed steps for a reload. It is called when a frame clears their error, and not for each failure, so
   * that a query whose every step fails causes no range queries.
   */
  private reportFailedSteps(entry: Entry): void {
    const { failed } = entry
    entry.failed = null
    if (failed) entry.sub.on.changed(failed.from, failed.to)
  }

  private handleError(id: string, entry: Entry, { t, errorType, error, ended = false }: Frame & { type: 'error' }): void {
    const temporary = errorType === 'unavailable'
    if (ended && temporary) {
      if (entry.accepted !== null && Date.now() - entry.accepted >= minStableTime) entry.rejections = 0
      entry.accepted = null
      entry.rejections++
      entry.timer = setTimeout(() => this.request(id, entry), backoff(entry.rejections))
      this.interrupt(entry)
    } else if (ended) {
      this.entries.delete(id)
      this.updateState()
    } else if (t !== undefined && !temporary && errorType !== 'timeout') { // the server retries a step after these two errors
      entry.failed = { from: Math.min(t, entry.failed?.from ?? t), to: Math.max(t, entry.failed?.to ?? t) }
    }
    entry.sub.on.error(error, ended && !temporary, errorType)
  }
}
