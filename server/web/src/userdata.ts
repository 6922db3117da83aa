import type { Who } from './server'

const historyPrefix = 'strandline-query-history'

/** Identifies the credentials of a user. It is empty on a server without authentication. */
export function userOf({ signedIn, name, team = '', scope = '' }: Who): string {
  return !signedIn && name + team + scope === '' ? '' : JSON.stringify([name, team, scope])
}

/** Returns the key of a query history in localStorage. Each user has their own, because a session can expire without a sign-out. */
export const historyKey = (user: string): string => `${historyPrefix} ${user}`.trimEnd()

/** Removes the query histories and this tab's drafts, which the next person at this browser must not see. */
export function forgetUserData(): void {
  try {
    sessionStorage.clear()
    for (const key of Object.keys(localStorage)) if (key.startsWith(historyPrefix)) localStorage.removeItem(key)
  } catch { /* storage is disabled */ }
}
