import { useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { Draft } from './drafts'
import type { Dashboard } from './model'

interface Version { id: string, version: string, title: string, saved?: number, replaced: number, dashboard?: Dashboard }

interface Props {
  id: string // empty lists the deleted dashboards
  team: string
  current: string // the stored version that a restore replaces, if any
  open: (draft: Draft) => void
}

/** Lists the earlier versions of a dashboard. A version opens as a draft, and saving the draft restores it. */
export function Versions({ id, team, current, open }: Props): JSX.Element {
  const session = useSession()
  const list = usePolled<{ versions: Version[] }>('dashboard_versions', { dashboard: id, team }, 0)
  const [error, setError] = useState('')
  const fail = (e: unknown): void => {
    session.judge(e)
    setError(errorMessage(e))
  }
  const view = async (v: Version): Promise<void> => {
    const { versions } = await session.server.ask('dashboard_versions', { dashboard: v.id, team, version: v.version }) as { versions: Version[] }
    const dashboard = versions[0]?.dashboard
    if (dashboard) open({ id: v.id, team, version: current, dashboard, restores: true })
  }
  const versions = list.data?.versions
  return <div class="versions">
    <PollStatus on={list} />
    {error !== '' && <p class="error" role="alert">{error}</p>}
    {versions?.length === 0 && <p class="note">{id === '' ? 'No deleted dashboards.' : 'No earlier versions. Each save keeps the version that it replaces.'}</p>}
    <ul>{versions?.map(v => <li key={v.version}>
      <span>{v.title} <span class="note">{id === '' ? `deleted ${time(v.replaced)}` : v.saved === undefined ? `replaced ${time(v.replaced)}` : `saved ${time(v.saved)}`}</span></span>
      <button onClick={() => void view(v).catch(fail)}>View and restore</button>
      {id === '' && <button class="danger" onClick={() => void session.server.change('DELETE', `dashboard_versions?dashboard=${encodeURIComponent(v.id)}`).then(list.again, fail)}>Delete all versions permanently</button>}
    </li>)}</ul>
  </div>
}
