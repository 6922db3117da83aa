import { base } from './address'

// Each tab keeps its own team, so that a choice in another tab does not change where this one saves. A new tab
// starts with the last choice.
const key = `strandline team ${base}`

/** Returns the team that a notification names or that this tab has chosen, or '' for the user's first one. A new tab prefers the owner in its link. */
export function storedTeam(): string {
  const params = new URLSearchParams(location.search)
  const linked = params.get('team')
  const owner = params.get('owner') ?? ''
  if (linked !== null) return linked
  try {
    return sessionStorage.getItem(key) ?? (owner || localStorage.getItem(key)) ?? ''
  } catch { // storage is disabled
    return ''
  }
}

/** Keeps a team for this tab. */
export function keepTeam(team: string): void {
  try {
    sessionStorage.setItem(key, team)
  } catch { /* storage is disabled */ }
}

/** Reloads the page as a member of another team, which discards all data of the current one. Throws if storage is disabled. */
export function switchTeam(team: string, forNewTabs: boolean): void {
  sessionStorage.setItem(key, team)
  if (forNewTabs) localStorage.setItem(key, team)
  const url = new URL(location.href)
  url.searchParams.delete('team')
  history.replaceState(history.state, '', url)
  location.reload()
}
