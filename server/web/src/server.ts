import { base } from './address'
import { withinQuota } from './client/wait'
import { clock } from './clock'
import { storedTeam } from './team'

/** An error of the server, in its own words. */
export class ServerError extends Error {
  constructor(readonly status: number, readonly kind: string, text: string) {
    super(text)
  }
}

const unexpectedResponse = ({ status }: Response): ServerError => new ServerError(status, '', `Unexpected response from the server or a proxy (HTTP ${status}).`)

/** Reports whether a request has failed with one of some HTTP status codes. */
export const hasStatus = (e: unknown, ...statuses: number[]): boolean => e instanceof ServerError && statuses.includes(e.status)

// This exceeds the server's own timeouts for changes, whose errors name the cause.
const deadlineSeconds = 45

/** Fails if a server does not respond, so that an action ends. The request is not canceled, because that would not undo it. */
async function withDeadline<T>(response: Promise<T>): Promise<T> {
  const text = `The server has not responded for ${deadlineSeconds} seconds. The request may still take effect.`
  let timer = 0
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new ServerError(504, '', text)), 1000 * deadlineSeconds)
  })

  try {
    return await Promise.race([response, late])
  } finally {
    clearTimeout(timer)
  }
}

/** The warning about a result that exceeds the limit parameter. Its text is the same as in Prometheus, and warnings have no codes. */
export const truncationWarning = 'results truncated due to limit'

export type Params = Record<string, string | string[]>

/** What the server answers. Warnings and infos tell what the data lacks, or may not mean. */
interface Envelope { status?: string, data?: unknown, errorType?: string, error?: string, warnings?: string[], infos?: string[], trace?: unknown }

/** What people show to sign in: a token, or the name and password of a user. */
export interface Credentials { name: string, secret: string }

export type Role = 'read' | 'write' | 'editor' | 'admin'

/** The caller and their roles. teams is set if they can choose among several; "" stands for all teams. */
export interface Who { name: string, userID?: string, roles: Role[], signedIn: boolean, sso?: boolean, team?: string, teams?: string[], teamNames?: Record<string, string>, scope?: string }

/** Base64 of a text in UTF-8. */
const coded = (text: string): string => btoa(Array.from(new TextEncoder().encode(text), b => String.fromCharCode(b)).join(''))

function formOf(params: Params): URLSearchParams {
  const form = new URLSearchParams()
  for (const [name, value] of Object.entries(params)) for (const v of [value].flat()) form.append(name, v)
  return form
}

// A proxy can strip the base, so the server may not know which path the cookie must cover.
const sessionPath = `session?cookie_path=${encodeURIComponent(base)}`

const viewPaths = ['query', 'query_range', 'query_coverage', 'alert_preview', 'slo_preview'] // that accept rule_view

const maxReordered = 3 // search words that match in any order

const permutations = (words: string[]): string[] => words.length < 2 ? words : words.flatMap((word, i) => permutations(words.toSpliced(i, 1)).map(rest => word + rest))

/** Returns the search parameters for names that contain all words, in any case. A term matches its characters in order, so each order of the words is one term. */
export const searchWords = (words: string[]): Params =>
  ({ 'search[]': words.length > maxReordered ? words.join('') : permutations(words), case_sensitive: 'false', sort_by: 'score' })

/** Returns the path of a label's values. It uses Prometheus' U__ escaping, because a name can contain a slash. */
export function labelValuesPath(label: string): string {
  if (/^(?!U__)\w+$/.test(label)) return `label/${label}/values`
  const escaped = label.replace(/[^A-Za-z0-9]/gu, c => c === '_' ? '__' : `_${(c.codePointAt(0) ?? 0).toString(16)}_`)
  return `label/U__${escaped}/values`
}

/** Asks the HTTP API of the server that the page comes from. A cookie that no script sees tells it who asks. */
export class Server {
  team = storedTeam() // for which requests are sent; empty unless the user has several
  ruleView = '' // see InRuleView

  /** Returns a server that evaluates queries in the view of a rule. It follows the team of this one. */
  inView(ruleView: string): Server {
    return ruleView === '' ? this : Object.assign(Object.create(this) as Server, { ruleView })
  }

  /** Tells who is signed in. */
  async who(signal?: AbortSignal): Promise<Who> {
    return await withDeadline(this.ask('session', {}, signal)) as Who
  }

  /** Exchanges credentials for the cookie. */
  async signIn({ name, secret }: Credentials): Promise<Who> {
    const shown = name === '' ? `Bearer ${secret.trim()}` : `Basic ${coded(`${name}:${secret}`)}`
    return (await withDeadline(this.send(sessionPath, { method: 'POST', headers: { Authorization: shown } }))).data as Who
  }

  async signOut(): Promise<void> {
    await withDeadline(this.send(sessionPath, { method: 'DELETE' }))
  }

  /** Returns the data of an answer. */
  async ask(path: string, params: Params = {}, signal?: AbortSignal): Promise<unknown> {
    return (await this.answer(path, params, signal)).data
  }

  async answer(path: string, params: Params, signal?: AbortSignal, post = false): Promise<Envelope> {
    const form = formOf(params)
    if (this.ruleView !== '' && viewPaths.includes(path)) form.set('rule_view', this.ruleView)
    const query = form.size > 0 && !post ? `?${form.toString()}` : ''
    return this.send(path + query, { method: post ? 'POST' : 'GET', body: post ? form : null, signal: signal ?? null })
  }

  /** Creates, replaces or deletes something. */
  async change(method: 'POST' | 'PUT' | 'DELETE', path: string, what?: object | string): Promise<unknown> {
    const headers = { 'Content-Type': 'application/json' }
    const init = what ? { method, headers, body: typeof what === 'string' ? what : JSON.stringify(what) } : { method }
    return (await withDeadline(this.send(path, init))).data
  }

  /** Downloads a file. With a body, the server converts that to the file. */
  async file(path: string, body?: object): Promise<Blob> {
    const res = await this.request(path, body ? { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) } : {})
    if (res.ok) return res.blob()
    const { errorType = '', error = `Request failed (HTTP ${res.status}).` } = await res.json() as Envelope
    throw new ServerError(res.status, errorType, error)
  }

  /** Searches all stored data, instead of only the last hour. The response has one JSON object per line. */
  async search(what: 'metric_names' | 'label_names' | 'label_values', params: Params, signal?: AbortSignal): Promise<{ results: unknown[], more: boolean }> {
    const res = await this.request(`search/${what}`, { method: 'POST', body: formOf({ start: '0', ...params }), signal: signal ?? null })
    const text = await res.text()
    if (!text.startsWith('{')) throw unexpectedResponse(res)

    const lines = text.trim().split('\n').map(l => JSON.parse(l) as Envelope & { results?: unknown[], has_more?: boolean })
    const last = lines.at(-1)
    if (last?.status !== 'success') throw new ServerError(res.status, last?.errorType ?? '', last?.error ?? `Request failed (HTTP ${res.status}).`)
    return { results: lines.flatMap(l => l.results ?? []), more: last.has_more === true }
  }

  private request(path: string, init: RequestInit): Promise<Response> {
    const headers = new Headers(init.headers)
    headers.set('X-Requested-With', 'Strandline') // the cookie counts only with it where browsers don't say which site asks
    if (this.team !== '') headers.set('X-Strandline-Team', encodeURIComponent(this.team))
    return fetch(`${base}api/v1/${path}`, { ...init, headers, cache: 'no-store' })
  }

  private async send(path: string, init: RequestInit): Promise<Envelope> {
    const sent = Date.now()
    const request = (): Promise<Response> => this.request(path, init)
    const res = await (init.signal ? withinQuota(request, init.signal) : request()) // only reads can be canceled
    let answer: Envelope
    try {
      answer = await res.json() as Envelope
    } catch (e) {
      if (init.signal?.aborted) throw e
      throw unexpectedResponse(res)
    }
    // A proxy's error page, rejected above, has the time of another clock.
    clock.observeResponse(res, sent)
    if (!res.ok || answer.status !== 'success') throw new ServerError(res.status, answer.errorType ?? '', answer.error ?? `Request failed (HTTP ${res.status}).`)
    return answer
  }
}

/** Reports whether an error means that the server wants other credentials. */
export const denied = (e: unknown): boolean => e instanceof ServerError && (e.status === 401 || e.status === 403)

/** Reports whether a request has failed because the server is down, starting or overloaded, so that it can succeed later. */
export const isOutage = (e: unknown): boolean =>
  e instanceof TypeError || e instanceof ServerError && (e.kind === 'unavailable' || e.kind === '' && e.status >= 500)

/** Returns the message to show for a failed request. fetch reports network errors as TypeError. */
export const errorMessage = (e: unknown): string =>
  e instanceof ServerError ? e.message : e instanceof TypeError ? 'The server is unreachable.' : String(e)
