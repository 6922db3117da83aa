import type { Session } from './session'

type User = Pick<Session, 'may' | 'mayStore' | 'scoped'>

/** A task that the search dialog finds. Its URL opens the form or, for a drop, the list of metrics. */
export interface Action { name: string, text: string, to: string, allowed: (user: User) => boolean }

const mayStore = (user: User): boolean => user.mayStore

const actions: Action[] = [
  { name: 'New alert', text: 'Create an alerting rule', to: 'alerts?new=alert', allowed: mayStore },
  { name: 'New silence', text: 'Mute notifications during maintenance', to: 'alerts?show=silences', allowed: user => user.may('editor') },
  { name: 'New SLO', text: 'Track an error budget', to: 'alerts?show=objectives&new=slo', allowed: mayStore },
  { name: 'New dashboard', text: 'Create an empty dashboard', to: 'dashboards?new=dashboard', allowed: mayStore },
  { name: 'Drop a metric or label', text: 'Reduce storage', to: 'browse?show=cost', allowed: user => user.may('admin') && !user.scoped },
]

/** Returns the actions that the user may start, and in which each typed word is the start of a word. The typed words must be in lower case. */
export function findActions(user: User, typed: string[]): Action[] {
  return actions.filter(action => {
    const words = `${action.name.replace('New', 'New create add')} ${action.text}`.toLowerCase().split(' ')
    return action.allowed(user) && typed.every(start => words.some(word => word.startsWith(start)))
  })
}
