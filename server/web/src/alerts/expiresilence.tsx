import type { JSX } from 'preact'
import { ActionButton, type Action } from '../action'
import { restoreFocus } from '../focus'
import { useSession } from '../session'
import { matcherText, type Silence } from './silences'

/** The button that expires a silence, if the user may do that. The focus then moves to the selector next. */
export function ExpireSilence({ silence, action, next }: { silence: Silence, action: Action, next: string }): JSX.Element | null {
  const session = useSession()
  if (!session.may('editor') || silence.readOnly === true) return null

  const expire = async (): Promise<void> => {
    restoreFocus(next)
    await session.server.change('DELETE', `silences/${encodeURIComponent(silence.id)}`)
  }
  const question = `Expire the silence for ${silence.matchers.map(matcherText).join(', ')} by ${silence.createdBy}? It no longer mutes notifications, and cannot be restored.`
  return <ActionButton action={action} work={expire} confirm={question}>Expire silence</ActionButton>
}
