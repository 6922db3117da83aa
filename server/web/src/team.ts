import { browserData, tabData } from './userdata'

// Each tab keeps its own team, so that a choice in another tab does not change where this one saves. A new tab
// starts with the last choice.
const key = 'team'

/** Returns the team that a notification names or that this tab has chosen, or '' for the user's first one. A new tab prefers the owner in its link. */
export function storedTeam(): string {
  const params = new URLSearchParams(location.search)
  const owner = params.get('owner') ?? ''
  return (params.get('team') ?? tabData.peek(key) ?? (owner || browserData.peek(key)) ?? '') as string
}

/** Keeps a team for this tab. */
export function keepTeam(team: string): void {
  tabData.write(key, team)
}

/** Reloads the page as a member of another team, which discards all data of the current one. */
export function switchTeam(team: string, forNewTabs: boolean): void {
  const isStored = tabData.write(key, team)
  if (forNewTabs) browserData.write(key, team)

  const url = new URL(location.href)
  if (isStored) url.searchParams.delete('team')
  else url.searchParams.set('team', team)
  history.replaceState(history.state, '', url)
  location.reload()
}
