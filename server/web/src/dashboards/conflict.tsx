import type { JSX } from 'preact'
import { ActionButton, type Action } from '../action'
import { newId } from './drafts'
import type { Conflict } from './store'

interface Props {
  conflict: Conflict
  action: Action
  save: (id: string, version: string) => Promise<void>
  remove: (version: string) => Promise<void>
  discard: () => void
  discardQuestion: string | undefined
}

/** Explains a conflict, and offers the ways to resolve it. They apply to the version that it names, and never to a later one. */
export function ConflictChoices({ conflict: { attempt, draft, theirs }, action, save, remove, discard, discardQuestion }: Props): JSX.Element {
  const discardButton = (text: string): JSX.Element => <ActionButton action={action} work={discard} confirm={discardQuestion}>{text}</ActionButton>
  const keepBoth = <ActionButton action={action} work={() => save(newId(draft.dashboard.title), '')}>Keep both</ActionButton>

  if (!theirs) return <div class="error conflict" role="alert">
    Someone else has deleted this dashboard. Your version is not saved.
    <ActionButton action={action} work={() => save(draft.id, '')}>Restore with my version</ActionButton>{discardButton('Discard mine')}
  </div>

  const title = `“${theirs.dashboard.title}”`
  if (attempt === 'delete') return <div class="error conflict" role="alert">
    This dashboard was not deleted, because someone else has saved it in the meantime, as {title}.
    <ActionButton class="danger" action={action} work={() => remove(theirs.version)}>Delete their version</ActionButton>{discardButton('View their version')}
  </div>

  if (theirs.source === 'file') return <div class="error conflict" role="alert">
    The dashboard {title} has the same ID, and comes from a file on the server. Your version is not saved.
    {keepBoth}{discardButton('Discard mine')}
  </div>

  return <div class="error conflict" role="alert">
    {draft.version === '' ? `The dashboard ${title} already has the ID ${draft.id}.` : `Someone else has saved this dashboard in the meantime, as ${title}.`} Your version is not saved.
    <ActionButton action={action} work={() => save(draft.id, theirs.version)}>Overwrite with mine</ActionButton>{discardButton('Discard mine')}{keepBoth}
  </div>
}
