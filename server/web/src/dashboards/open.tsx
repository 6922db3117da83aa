import { useEffect } from 'preact/hooks'
import type { JSX } from 'preact'
import { ActionError, ActionStatus, useAction } from '../action'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { begin } from './begin'
import { idOf, newId } from './drafts'
import type { Taken } from './model'

/** Proposes an ID for a file that has none. An ID has only ASCII characters, so titles in other scripts need a suffix to differ. */
const proposedId = (title: string): string => /^[ -~]*$/.test(title) ? idOf(title) : newId(title)

/** Opens a YAML or Grafana JSON file as an unsaved dashboard, from a button or by drag and drop. */
export function Open(): JSX.Element {
  const session = useSession()
  const action = useAction()
  const open = async (file: File): Promise<void> => {
    try {
      const { id, dashboard, notes = [] } = await session.server.change('POST', 'dashboards/import', await file.text()) as Taken
      begin({ id: id || proposedId(dashboard.title), team: session.team, version: '', dashboard, notes }, session.team)
    } catch (e) {
      session.judge(e)
      throw new ActionError(`${file.name}: ${errorMessage(e)}`)
    }
  }
  const take = (file: File | undefined): void => {
    if (file) action.run(() => open(file))
  }
  const choose = (input: HTMLInputElement): void => {
    take(input.files?.[0])
    input.value = '' // so that the same file can be chosen again after a failure
  }

  useEffect(() => {
    const over = (e: DragEvent): void => e.preventDefault()
    const drop = (e: DragEvent): void => {
      e.preventDefault()
      take(e.dataTransfer?.files[0])
    }
    addEventListener('dragover', over)
    addEventListener('drop', drop)
    return () => {
      removeEventListener('dragover', over)
      removeEventListener('drop', drop)
    }
  }, [])
  return <>
    <label class="button" title="Import a YAML or Grafana JSON file. You can also drop the file on this page.">{action.running === null ? 'Import' : 'Importing…'}
      <input class="unseen" type="file" accept=".yaml,.yml,.json" onChange={e => choose(e.currentTarget)} /></label>
    <ActionStatus of={action} />
  </>
}
