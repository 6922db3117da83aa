import { useEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { idOf } from './drafts'
import { begin } from './editbar'
import type { Taken } from './model'

/** Opens a YAML or Grafana JSON file as an unsaved dashboard, from a button or by drag and drop. */
export function Open(): JSX.Element {
  const session = useSession()
  const [error, fail] = useState('')
  const take = async (file: File | undefined): Promise<void> => {
    if (!file) return
    try {
      const { id, dashboard, notes = [] } = await session.server.change('POST', 'dashboards/import', await file.text()) as Taken
      begin({ id: id || idOf(dashboard.title), team: session.team, version: '', dashboard, notes })
    } catch (e) {
      session.judge(e)
      fail(`${file.name}: ${errorMessage(e)}`)
    }
  }
  useEffect(() => {
    const over = (e: DragEvent): void => e.preventDefault()
    const drop = (e: DragEvent): void => {
      e.preventDefault()
      void take(e.dataTransfer?.files[0])
    }
    addEventListener('dragover', over)
    addEventListener('drop', drop)
    return () => {
      removeEventListener('dragover', over)
      removeEventListener('drop', drop)
    }
  }, [])
  return <>
    <label class="button" title="Import a YAML or Grafana JSON file. You can also drop the file on this page.">Import
      <input class="unseen" type="file" accept=".yaml,.yml,.json" onChange={e => void take(e.currentTarget.files?.[0])} /></label>
    {error !== '' && <p class="error long" role="alert">{error}</p>}
  </>
}
