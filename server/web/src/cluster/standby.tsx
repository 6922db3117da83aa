import type { JSX } from 'preact'
import { short } from '../format'
import { PollStatus, usePolled } from '../polled'

interface StandbyStatus { role: 'primary' | 'demoted' | 'standby', peerURL?: string, lagSeconds?: number }

const relations = {
  primary: 'Its standby is',
  demoted: 'It is delivering its backlog, and then becomes the standby of',
  standby: 'It does not scrape, evaluate rules or accept changes. Its primary is',
}

/** Shows the role and the lag if the server is a side of a standby pair. Its problems arrive as notifications. */
export function Standby(): JSX.Element {
  const status = usePolled<StandbyStatus>('status/standby', {})
  const { role, peerURL, lagSeconds } = status.data ?? {}
  return <>
    <PollStatus on={status} />
    {role !== undefined && peerURL !== undefined && <p class="note">
      Role: <b>{role}</b>. {relations[role]} {peerURL}. Lag: {lagSeconds === undefined ? 'unknown' : short(Math.round(lagSeconds), 'seconds')}.
    </p>}
  </>
}
