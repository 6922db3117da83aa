import { base } from './address'

// Several servers can share an origin behind a proxy.
const prefix = `strandline ${base} `
const ownerKey = 'owner'
const formerHistoryPrefix = 'strandline-query-history' // of release 0.8.0

/** The user to whom stored data belongs. On a server without authentication, the name is empty. */
interface Owner { name: string, userID?: string }

// During an upgrade, some nodes report no ID.
export const isSameUser = (a: Owner, b: Owner): boolean => a.name === b.name && (a.userID === undefined || b.userID === undefined || a.userID === b.userID)

/** One of the browser's storage areas, for values that belong to one user. Values are JSON, and must not be modified. */
export class UserStorage {
  // The stored values can be those of the previous user until the server has identified the current one.
  private claimed = false
  // This page's values. They keep their identity, and remain available if the storage is disabled or full.
  private readonly values = new Map<string, unknown>()

  /** area can throw. If it is shared with other tabs, each read consults it. */
  constructor(private readonly area: () => Storage, private readonly isShared: boolean) {}

  /** Returns a value of the current user, or null. */
  read(key: string): unknown {
    if (!this.claimed) return null
    if (this.isShared || !this.values.has(key)) this.values.set(key, this.peek(key))
    return this.values.get(key)
  }

  /** Returns a value before the user is known. It must not be displayed. */
  peek(key: string): unknown {
    try {
      return JSON.parse(this.area().getItem(prefix + key) ?? 'null')
    } catch { // the storage is disabled, or the entry is corrupt
      return null
    }
  }

  /** Stores a value, or deletes it if it is null. Returns whether that survives a reload. */
  write(key: string, value: unknown): boolean {
    if (!this.claimed) return false // a request of the previous user has finished late
    this.values.set(key, value)
    try {
      this.area().removeItem(prefix + key) // a full storage must not keep an outdated value
      if (value !== null) this.area().setItem(prefix + key, JSON.stringify(value))
      return true
    } catch {
      return false
    }
  }

  /** Returns the keys of the current user's values. */
  keys(): string[] {
    const stored = this.storedKeys().filter(key => key.startsWith(prefix)).map(key => key.slice(prefix.length))
    return [...new Set([...stored, ...this.values.keys()])].filter(key => this.read(key) !== null)
  }

  get owner(): Owner | null {
    return this.peek(ownerKey) as Owner | null
  }

  /** Makes a user the owner, and deletes the values of anyone else. Returns whether there was another owner. */
  claim(user: Owner): boolean {
    const { owner } = this
    const isOther = owner !== null && !isSameUser(owner, user)
    if (isOther) this.clear()

    // Each write of the owner is an event in the other tabs.
    this.claimed = true
    if (owner === null || isOther) this.write(ownerKey, { name: user.name, userID: user.userID })
    return isOther
  }

  /** Deletes all values, and accepts no new ones until the next claim. */
  clear(): void {
    this.claimed = false
    this.values.clear()
    for (const key of this.storedKeys()) {
      if (key.startsWith(prefix) || key.startsWith(formerHistoryPrefix)) this.area().removeItem(key)
    }
  }

  private storedKeys(): string[] {
    try {
      return Object.keys(this.area())
    } catch { // the storage is disabled
      return []
    }
  }
}

/** The state of this tab, such as drafts and colors. It survives a reload. */
export const tabData = new UserStorage(() => sessionStorage, false)

/** The state that all tabs share, such as the query history. Its owner is the last user who signed in and has not signed out. */
export const browserData = new UserStorage(() => localStorage, true)

/** Assigns the browser's state to the user whom the server has identified. Returns whether it has deleted that of another user. */
export function claimUserData(user: Owner): boolean {
  const replaced = [tabData.claim(user), browserData.claim(user)]
  return replaced.includes(true)
}

/** Deletes the browser's state when its user signs out. The other tabs notice that, and delete their own. */
export function forgetUserData(): void {
  tabData.clear()
  browserData.clear()
}

/** Deletes this tab's state if its user has signed out in another tab, or someone else has signed in there. Returns whether it has. */
export function followOtherTabs(): boolean {
  const own = tabData.owner
  const shared = browserData.owner
  if (own === null || shared !== null && isSameUser(own, shared)) return false

  tabData.clear()
  return true
}
