import { diagnosisTimeout, openSocket, type Diagnosis } from './connection'
import type { Clock } from './time'
import { withinQuota } from './wait'

/** A response of the Prometheus HTTP API. */
interface Envelope { status?: string, data?: unknown, errorType?: string, error?: string, warnings?: string[], infos?: string[] }

/** A request that failed. type is the errorType of the response. */
export class RequestError extends Error implements Diagnosis {
  constructor(override readonly cause: Diagnosis['cause'], message: string, readonly type = 'unavailable') {
    super(message)
  }
}

export const messageOf = (e: unknown): string => e instanceof Error ? e.message : String(e)

/** Returns the body of a response, or an empty one if it is not JSON, such as the error page of a proxy. */
const envelopeOf = async (response: Response): Promise<Envelope> => await response.json().catch(() => null) as Envelope | null ?? {}

/** The HTTP API of a server, possibly at another origin. */
export class Endpoint {
  private readonly base: URL

  /** url can be relative to the page. Responses correct the clock. */
  constructor(url: string | URL, private readonly token: string | (() => string | Promise<string>), private readonly team: string, private readonly clock: Clock) {
    this.base = new URL(url, location.href)
    this.base.pathname = this.base.pathname.replace(/\/*$/, '/')
  }

  async open(): Promise<WebSocket> {
    return openSocket(this.base, this.team, await this.currentToken())
  }

  /** Runs an instant or range query. It fails with a RequestError. */
  async query(path: 'query' | 'query_range', params: Record<string, string>, signal: AbortSignal): Promise<Envelope> {
    const token = await this.currentToken()
    const headers = new Headers()
    if (token !== '') headers.set('Authorization', `Bearer ${token}`)
    if (this.team !== '') headers.set('X-Strandline-Team', encodeURIComponent(this.team))
    const sent = Date.now()
    const response = await withinQuota(() => this.fetch(path, { method: 'POST', headers, body: new URLSearchParams(params), signal }), signal)
    if (!response) {
      if (!signal.aborted) await this.checkOrigin() // a browser reports a CORS error like a network error
      throw this.unreachable()
    }
    const envelope = await envelopeOf(response)
    if (envelope.status === 'success') {
      this.clock.observeResponse(response, sent)
      return envelope
    }
    const cause = response.status === 401 ? 'unauthorized' : response.status === 403 ? 'forbidden' : 'outage'
    throw new RequestError(cause, envelope.error ?? `unexpected response from ${this.base.href} (HTTP ${response.status})`, envelope.errorType)
  }

  /** Returns the reason why queries fail, or null if they succeed. They require the same credentials as the WebSocket. */
  async diagnose(): Promise<Diagnosis | null> {
    try {
      await this.checkOrigin()
      await this.query('query', { query: '1' }, AbortSignal.timeout(diagnosisTimeout))
    } catch (e) {
      if (e instanceof RequestError) return e
      throw e
    }
    return null
  }

  /** Fails if the server is unreachable or does not allow the origin of this page. Every origin can read this response. */
  private async checkOrigin(): Promise<void> {
    const response = await this.fetch('live/origin', { signal: AbortSignal.timeout(diagnosisTimeout) })
    if (!response) throw this.unreachable()
    if (response.status !== 403) return
    const { error } = await envelopeOf(response)
    if (error !== undefined) throw new RequestError('origin-not-allowed', error)
  }

  /** Returns null if there is no response that this page may read. */
  private fetch(path: string, init: RequestInit): Promise<Response | null> {
    return fetch(new URL(`api/v1/${path}`, this.base), init).catch(() => null)
  }

  private unreachable(): RequestError {
    return new RequestError('outage', `the server at ${this.base.href} is unreachable`)
  }

  private async currentToken(): Promise<string> {
    let token: string
    try {
      token = (typeof this.token === 'string' ? this.token : await this.token()).trim()
    } catch (e) {
      throw new RequestError('unauthorized', `failed to get a token: ${messageOf(e)}`)
    }
    // The error of Headers.set would include the token.
    if (/[^ -~]/.test(token)) throw new RequestError('unauthorized', 'the token must contain only printable ASCII characters')
    return token
  }
}
