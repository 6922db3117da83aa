import type { JSX } from 'preact'
import { useSession, type Session } from '../session'
import { switchTeam } from '../team'
import type { Entry } from './model'

/** Returns the API path of a team's dashboard. Empty parameters other than the team are omitted. */
export const pathOf = (id: string, team: string, params: Record<string, string> = {}): string =>
  `dashboards/${encodeURIComponent(id)}?${new URLSearchParams([['team', team], ...Object.entries(params).filter(([, value]) => value !== '')]).toString()}`

/** Returns the owner that the address of a dashboard must name, or null if the ID means the same to all users. */
export const linkedOwner = ({ source, team = '' }: Pick<Entry, 'source' | 'team'>, session: Session): string | null =>
  source === 'stored' && (team !== '' || session.who?.userID !== undefined) ? team : null

export function addressOf(e: Entry, session: Session): string {
  const owner = linkedOwner(e, session)
  return `dashboards?${new URLSearchParams({ id: e.id, ...owner !== null && { owner } }).toString()}`
}

/** Reports whether the user can change the dashboards of a team. */
export const mayEdit = (session: Session, team: string): boolean => session.mayStore && (team === session.team || session.managesAllTeams)

/** States whose series a dashboard of another team shows, and offers the view of that team. */
export function OwnerNote({ team }: { team: string }): JSX.Element | null {
  const session = useSession()
  if (team === session.team || team === '') return null
  return <p class="note owner-note">
    This dashboard belongs to team {session.teamName(team)}. You see {session.scoped ? 'the series in your own scope' : 'the series of all teams'}.{' '}
    {session.who?.teams?.includes(team) && <button onClick={() => switchTeam(team, false)}>View as team {session.teamName(team)}</button>}
  </p>
}
