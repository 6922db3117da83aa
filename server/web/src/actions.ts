import type { Session } from './session'

/** A task that the search dialog can start. Its URL must open the form. */
export interface Action { name: string, text: string, to: string }

/** The actions, which all require permission to store rules and dashboards. */
const actions: Action[] = [
  { name: 'New alert', text: 'Create an alerting rule', to: 'alerts?new=alert' },
  { name: 'New dashboard', text: 'Create an empty dashboard', to: 'dashboards?new=dashboard' },
]

const synonyms = ['create', 'add']

/** Returns the actions that the user may start, and in which each typed word is the start of a word. The typed words must be in lower case. */
export function findActions(session: Pick<Session, 'mayStore'>, typed: string[]): Action[] {
  if (!session.mayStore) return []
  return actions.filter(action => {
    const words = [...`${action.name} ${action.text}`.toLowerCase().split(' '), ...synonyms]
    return typed.every(start => words.some(word => word.startsWith(start)))
  })
}
