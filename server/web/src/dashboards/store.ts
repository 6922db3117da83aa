import { isSameJSON } from '../samejson'
import { hasStatus, type Server } from '../server'
import type { Draft } from './drafts'
import type { Read } from './model'
import { pathOf } from './owner'

/** The reason why a change was rejected: the server has another version of the dashboard than the draft expects. */
export interface Conflict {
  attempt: 'save' | 'delete'
  draft: Draft // as it was sent
  theirs: Read | null // null if the dashboard was deleted
}

/** Returns the dashboard that has the ID of a draft now, or null. A built-in one only shows through, and never conflicts. */
async function currentVersion(server: Server, { id, team }: Draft): Promise<Read | null> {
  try {
    const read = await server.ask(pathOf(id, team)) as Read
    return read.source === 'shipped' ? null : read
  } catch (e) {
    if (hasStatus(e, 404)) return null
    throw e
  }
}

/**
 * Saves a draft over its version, or as a new dashboard if it has none, and returns it with the new version. It keeps the sharing
 * if shared is undefined.
 */
export async function saveDraft(server: Server, draft: Draft, shared: boolean | undefined): Promise<Draft | Conflict> {
  const { id, team, version, dashboard } = draft
  try {
    const result = await server.change('PUT', pathOf(id, team, { version, shared: String(shared ?? '') }), dashboard) as { version: string }
    return { ...draft, version: result.version }
  } catch (e) {
    if (!hasStatus(e, 409)) throw e

    // An earlier attempt can have succeeded although its response was lost.
    const theirs = await currentVersion(server, draft)
    const isSaved = theirs?.source === 'stored' && isSameJSON(theirs.dashboard, dashboard) && (shared === undefined || shared === (theirs.shared === true))
    return isSaved ? { ...draft, version: theirs.version } : { attempt: 'save', draft, theirs }
  }
}

/** Deletes the version of a draft. It also succeeds, and returns null, if someone else has deleted the dashboard first. */
export async function deleteDashboard(server: Server, draft: Draft): Promise<Conflict | null> {
  try {
    await server.change('DELETE', pathOf(draft.id, draft.team, { version: draft.version }))
    return null
  } catch (e) {
    if (!hasStatus(e, 404, 409)) throw e
    const theirs = await currentVersion(server, draft)
    if (theirs?.source === 'file') throw e // it hides whether the stored dashboard still exists
    return theirs && { attempt: 'delete', draft, theirs }
  }
}
