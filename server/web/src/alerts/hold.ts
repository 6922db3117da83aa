import { time } from '../format'

/** The fields of the rules API that describe a held alert. */
export interface HoldFields {
  heldSince?: string // present only while the alert is held
  heldBy?: string // absent if the user cannot see the sender
  silentSince?: string
  heldUntil?: string
}

/** An alert is held while its expression is no longer true and its data is missing. */
export interface Hold {
  since: number // Unix time
  by: string | null // the labels of the silent sender as a selector, or "Strandline"; null: unknown
  silentSince?: number // the last sample before the missing ones
  until?: number // the latest end
}

const ownOutage = 'Strandline'

const unixTime = (text: string): number => Date.parse(text) / 1000

/** Returns the hold of an alert, or null if it is not held. */
export function holdOf({ heldSince, heldBy, silentSince, heldUntil }: HoldFields): Hold | null {
  if (heldSince === undefined) return null

  const isNamed = heldBy !== undefined && heldBy !== '' && heldBy !== '{}'
  const hold: Hold = { since: unixTime(heldSince), by: isNamed ? heldBy : null }
  if (silentSince !== undefined) hold.silentSince = unixTime(silentSince)
  if (heldUntil !== undefined) hold.until = unixTime(heldUntil)
  return hold
}

/** Returns the words by which a search finds a held alert. */
export function holdKeywords(hold: Hold | null): string[] {
  if (hold === null) return []
  return [hold.by === null ? 'held' : `held by ${hold.by}`]
}

function causeOf({ by, silentSince }: Hold): string {
  const since = silentSince === undefined ? '' : ` since ${time(silentSince)}`
  if (by === ownOutage) return `Strandline has not been able to collect or read its data${since}`
  return `${by === null ? 'its data' : `data from the sender ${by}`} has been missing${since}`
}

/** Explains why an alert is held, what that means in its state, and when it ends. */
export function explainHold(hold: Hold, state: string): string {
  const effect = state === 'pending' ? 'Its timer is paused' : 'It keeps firing'
  const end = hold.until === undefined ? ' or the grace period ends' : `, or until ${time(hold.until)} at the latest`
  return `This alert is held because ${causeOf(hold)}. ${effect} until the data arrives${end}.`
}

export const endedWithoutData = 'This alert ended because its data was missing for the whole grace period. The problem may still exist.'
