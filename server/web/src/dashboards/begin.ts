import { go, type Way } from '../address'
import { draftOf, keep, newId, type Draft } from './drafts'

/** Returns the URL of a draft. ownTeam is the team of the user. */
export const draftAddress = (id: string, team: string, ownTeam: string, params: Record<string, string> = {}): string =>
  `dashboards?${new URLSearchParams({ id, ...team !== ownTeam && { owner: team }, ...params }).toString()}`

/** Opens an unsaved dashboard. If this tab has other unsaved changes for its ID, it gets another URL, so that both remain. */
export function begin(draft: Draft, ownTeam: string, way?: Way): void {
  const existing = draftOf(draft.id, draft.team)
  const id = existing && !existing.untouched ? newId(draft.id) : draft.id
  keep(id, draft.team, draft)
  go(draftAddress(id, draft.team, ownTeam), way)
}
