import type { JSX } from 'preact'
import { useAddress } from '../address'
import { useSession } from '../session'
import { BoardView } from './board'
import { List } from './list'
import './style.css'
import './controls.css'

/** The list of dashboards, or the one that the address names. */
export function Dashboards(): JSX.Element {
  const session = useSession()
  const params = useAddress().searchParams
  const id = params.get('id')
  const team = params.get('owner') ?? session.team
  return id === null ? <List /> : <BoardView key={JSON.stringify([id, team])} id={id} team={team} />
}
