import { base } from '../address'
import type { Session } from '../session'
import type { Draft } from './draft'

/** The ID of the draft of a new alert, which Explore and the Alerts page share. */
export const newAlertId = 'new'

// Each tab keeps its own drafts. The team and the scope stay the same while a session is expired.
const keyOf = ({ team, scope }: Session, id: string): string => `strandline rule ${JSON.stringify([base, team, scope, id])}`

export function readDraft(session: Session, id: string): Draft | null {
  try {
    return JSON.parse(sessionStorage.getItem(keyOf(session, id)) ?? 'null') as Draft | null
  } catch { // storage is disabled
    return null
  }
}

/** Stores a draft, or deletes it if it is null. */
export function keepDraft(session: Session, id: string, draft: Draft | null): void {
  try {
    if (draft) sessionStorage.setItem(keyOf(session, id), JSON.stringify(draft))
    else sessionStorage.removeItem(keyOf(session, id))
  } catch { /* storage is disabled or full, so the draft lasts until the editor closes */ }
}
