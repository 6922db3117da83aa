import { createContext } from 'preact'
import { useContext, useLayoutEffect, useState } from 'preact/hooks'
import type { Connection } from './client/connection'
import { liveConnection } from './live'
import { denied, errorMessage, Server, type Role, type Who } from './server'
import type { MetadataUnits } from './suggest'
import { keepTeam } from './team'
import { claimUserData, followOtherTabs, forgetUserData, isSameUser } from './userdata'

/** What all views share: the server, one connection for live queries, and who is signed in. */
export class Session {
  who: Who | null = null // null until the server has responded
  entered = false // the views are displayed; false until someone has signed in, and after their session has ended
  expired = false // a session has ended without a sign-out
  team = ''
  scope = ''
  signOutError = '' // why the last session was not revoked
  polled = 0 // live queries that are asked again and again, as the server follows no more
  readonly server = new Server()
  readonly live: Connection
  readonly units: MetadataUnits = new Map()
  private readonly listeners = new Set<() => void>()
  private user: Who | null = null // the only user whose data this page has ever had
  private reloading = false

  constructor() {
    this.live = liveConnection(this.server, () => {
      if (this.live.state.is === 'denied' && !this.denied) void this.check()
      this.changed()
    })
    addEventListener('focus', () => {
      if (this.denied) void this.check() // people sign in in another tab
    })

    const follow = (): void => {
      if (followOtherTabs()) this.reload()
    }
    addEventListener('storage', follow)
    addEventListener('pageshow', e => {
      if (e.persisted) follow() // a page that the Back button restores has missed the events of the other tabs
    })
  }

  /** Whether someone has to sign in before the server tells anything. */
  get denied(): boolean {
    return this.who !== null && !this.may('read')
  }

  /** Whether who is signed in may do what needs a role. */
  may(role: Role): boolean {
    return this.who?.roles.includes(role) ?? false
  }

  /** Whether the user sees only some series, and cannot use the endpoints that describe the whole server. */
  get scoped(): boolean {
    return this.scope !== ''
  }

  /** Whether the user can see and change the rules and dashboards of all teams. */
  get managesAllTeams(): boolean {
    return this.may('admin') && !this.scoped
  }

  /** What the user lacks to change dashboards and subscriptions; empty if nothing. */
  get storingRequires(): string {
    return !this.may('editor') ? 'the editor role' : this.scoped && this.team === '' ? 'a team' : ''
  }

  /** Whether the user can change dashboards and subscriptions. */
  get mayStore(): boolean {
    return this.storingRequires === ''
  }

  /** Returns the name of the team with an ID. They differ after the team was renamed. */
  teamName(id: string): string {
    return new Map(Object.entries(this.who?.teamNames ?? {})).get(id) ?? id
  }

  /** Calls f whenever the state of the connection changes, or who is signed in. */
  listen(f: () => void): () => void {
    this.listeners.add(f)
    return () => void this.listeners.delete(f)
  }

  /** Asks the server who is signed in. */
  async check(): Promise<void> {
    try {
      this.admit(await this.server.who())
    } catch { // the views show how the connection fares
      this.entered ||= !this.who
      this.changed()
      if (!this.who) setTimeout(() => void this.check(), 5000)
    }
  }

  /** Signs out and removes all data from the screen. Throws if the browser is still signed in. */
  async signOut(): Promise<void> {
    try {
      await this.server.signOut()
      forgetUserData()
      this.reload()
    } catch (e) {
      const who = await this.server.who()
      if (who.signedIn) throw e
      // The server has removed the cookie, but failed to revoke the session. A reload would hide that.
      forgetUserData()
      this.signOutError = errorMessage(e)
      this.entered = false
      this.expired = false
      this.admit(who)
    }
  }

  /** Looks whether an error means that someone has to sign in. */
  judge(e: unknown): void {
    if (denied(e) && !this.denied) void this.check()
  }

  /** Sets the user. The views are displayed only while that user can read, and never with the data of another one. */
  admit(who: Who): void {
    if (this.reloading) return

    const canRead = who.roles.includes('read')
    if (canRead) {
      const hadOtherUser = claimUserData(who) || this.user !== null && !isSameUser(this.user, who)
      if (hadOtherUser) {
        this.reload()
        return
      }
      this.user = who
      this.adoptTeam(who)
      this.signOutError = ''
    } else {
      this.expired ||= this.entered && this.user !== null
      document.title = 'Strandline'
    }

    const returns = canRead && (this.denied || this.live.state.is === 'denied')
    this.who = who
    this.team = who.team ?? ''
    this.scope = who.scope ?? ''
    this.entered = canRead
    if (returns) this.live.retry()
    this.changed()
  }

  /** Counts queries that begin, or end, to be asked again and again. */
  polls(more: number): void {
    this.polled += more
    this.changed()
  }

  /** Discards everything that the page has in memory, such as caches and the live connection. */
  private reload(): void {
    this.reloading = true
    this.entered = false // the server may be slow to respond
    this.changed()

    // The URL has the queries and variables of the page's user. Without such a user, it is a link that someone has just opened.
    if (this.user === null) location.reload()
    else location.replace(location.pathname)
  }

  /** Uses the team that the server reports, which is the first one if the chosen team is no longer available. */
  private adoptTeam(who: Who): void {
    this.server.team = who.teams ? who.team ?? '' : ''
    keepTeam(this.server.team)
  }

  private changed(): void {
    for (const f of this.listeners) f()
  }
}

const context = createContext<Session | null>(null)
export const SessionOf = context.Provider

/** The session of the page; the component is rendered again when its state changes. */
export function useSession(): Session {
  const session = useContext(context)
  if (!session) throw new Error('no session')
  const [, redraw] = useState(0)
  useLayoutEffect(() => session.listen(() => redraw(n => n + 1)), [session]) // useEffect would miss a change before the first paint
  return session
}
