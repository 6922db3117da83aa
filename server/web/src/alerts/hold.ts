import { time } from '../format'

/** The fields of the rules API that describe a held alert. */
export interface HoldFields {
  heldSince?: string // present only while the alert is held
  heldBy?: string // absent if the user cannot see the sender
}

/** An alert is held while its expression is no longer true and its data is missing. */
export interface Hold {
  since: number // Unix time
  by: string | null // the labels of the silent sender as a selector, or "Strandline"; null: unknown
}

const ownOutage = 'Strandline'

/** Returns the hold of an alert, or null if it is not held. */
export function holdOf({ heldSince, heldBy }: HoldFields): Hold | null {
  if (heldSince === undefined) return null

  const isNamed = heldBy !== undefined && heldBy !== '' && heldBy !== '{}'
  return { since: Date.parse(heldSince) / 1000, by: isNamed ? heldBy : null }
}

/** Returns the words by which a search finds a held alert. */
export function holdKeywords(hold: Hold | null): string[] {
  if (hold === null) return []
  return [hold.by === null ? 'held' : `held by ${hold.by}`]
}

function causeOf({ by }: Hold): string {
  if (by === null) return 'its data is missing'
  if (by === ownOutage) return 'Strandline could not collect or read its data'
  return `data from the sender ${by} is missing`
}

/** Explains in one sentence why an alert is held, and what that means in its state. */
export function explainHold(hold: Hold, state: string): string {
  const effect = state === 'pending' ? 'its timer is paused' : 'it keeps firing'
  return `This alert has been held since ${time(hold.since)} because ${causeOf(hold)}, so ${effect} until the data arrives or the grace period ends.`
}
