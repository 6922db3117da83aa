import { createContext, type JSX } from 'preact'
import { useContext, useMemo } from 'preact/hooks'
import type { Server } from './server'
import { useSession } from './session'

/** The parameter rule_view of the API. It selects a stored group or SLO if it has a kind, and otherwise a configured group. */
export interface RuleView { kind?: string, team?: string, tenant?: string, id?: string, draft?: boolean, file?: string, group?: string, expr?: string }

/** Makes the server evaluate the queries of all descendants as a rule would. The value is a RuleView in JSON, or "" for the user's own view. */
export const InRuleView = createContext('')

/** Returns the server for queries, in the view of the enclosing InRuleView. */
export function useServer(): Server {
  const { server } = useSession()
  const view = useContext(InRuleView)
  return useMemo(() => server.inView(view), [server, view])
}

/** Returns the view of a rule in a group of /api/v1/rules. expr is its whole expression, on which the view can depend. */
export const viewOfRule = ({ stored, file, name }: { stored?: RuleView, file: string, name: string }, expr: string): string =>
  JSON.stringify({ ...stored ?? { file, group: name }, expr })

function parseRuleView(text: string): RuleView {
  try {
    return { ...JSON.parse(text) as RuleView }
  } catch { // the server reports a truncated link
    return {}
  }
}

/** States whose view the queries have. It shows nothing on a server without teams, where all views are equal. */
export function ViewNote(): JSX.Element | null {
  const session = useSession()
  const view = useContext(InRuleView)
  const { kind, team = kind ? session.team : '', tenant } = parseRuleView(view)
  if (view === '' || team === '' && !tenant && !session.who?.teams && !session.scoped) return null
  return <span class="note view-note">
    View of {team === '' ? 'the operator' : `team ${session.teamName(team)}`}{tenant && `, tenant ${tenant}`}{session.scoped && team !== session.team && ', within your scope'}
  </span>
}
