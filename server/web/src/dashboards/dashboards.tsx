import type { JSX } from 'preact'
import { useAddress } from '../address'
import { BoardView } from './board'
import { List } from './list'
import './style.css'
import './controls.css'

/** The list of dashboards, or the one that the address names. */
export function Dashboards(): JSX.Element {
  const id = useAddress().searchParams.get('id')
  return id === null ? <List /> : <BoardView key={id} id={id} />
}
