import type { JSX } from 'preact'
import { short } from '../format'

export interface StandbyStatus { role: 'primary' | 'demoted' | 'standby', peerURL?: string, lagSeconds?: number }

export const isStandby = (status: StandbyStatus | null): boolean => status !== null && status.role !== 'primary'

const relations = {
  primary: 'Its standby is',
  demoted: 'It is delivering its backlog, and then becomes the standby of',
  standby: 'It does not scrape, evaluate rules or accept changes. Its primary is',
}

/** Shows the role and the lag if the server is a side of a standby pair. Its problems arrive as notifications. */
export function Standby({ status: { role, peerURL, lagSeconds } }: { status: StandbyStatus }): JSX.Element | null {
  if (peerURL === undefined) return null
  return <p class="note">
    Role: <b>{role}</b>. {relations[role]} {peerURL}. Lag: {lagSeconds === undefined ? 'unknown' : short(Math.round(lagSeconds), 'seconds')}.
  </p>
}
