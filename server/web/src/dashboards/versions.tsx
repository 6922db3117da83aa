import type { JSX } from 'preact'
import { ActionButton, ActionStatus, useAction } from '../action'
import { time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { useSession } from '../session'
import type { Draft } from './drafts'
import type { Dashboard } from './model'

interface Version { id: string, team?: string, version: string, title: string, shared?: boolean, saved?: number, replaced: number, dashboard?: Dashboard }

interface Props {
  id: string // empty lists the deleted dashboards, for an admin those of all teams
  team: string
  current: string // the stored version that a restore replaces, if any
  open: (draft: Draft) => void
}

/** Lists the earlier versions of a dashboard. A version opens as a draft, and saving the draft restores it. */
export function Versions({ id, team, current, open }: Props): JSX.Element {
  const session = useSession()
  const deleted = id === ''
  const list = usePolled<{ versions: Version[] }>('dashboard_versions', { dashboard: id, team, all_teams: String(deleted) }, 0)
  const action = useAction(list)

  const view = async (v: Version): Promise<void> => {
    const owner = v.team ?? ''
    const { versions } = await session.server.ask('dashboard_versions', { dashboard: v.id, team: owner, version: v.version }) as { versions: Version[] }
    const dashboard = versions[0]?.dashboard
    // A dashboard that still exists keeps its current sharing.
    if (dashboard) open({ id: v.id, team: owner, version: current, dashboard, restores: true, untouched: true, ...deleted && v.shared && { shared: true } })
  }
  const purge = (v: Version): Promise<unknown> =>
    session.server.change('DELETE', `dashboard_versions?${new URLSearchParams({ dashboard: v.id, team: v.team ?? '' }).toString()}`)

  const describe = (v: Version): string => {
    if (!deleted) return v.saved === undefined ? `replaced ${time(v.replaced)}` : `saved ${time(v.saved)}`
    const owner = v.team && v.team !== session.team && `team ${session.teamName(v.team)}`
    return [owner, v.shared && 'shared with all teams', `deleted ${time(v.replaced)}`].filter(Boolean).join(', ')
  }

  const versions = list.data?.versions
  return <div class="versions">
    <PollStatus on={list} />
    {versions?.length === 0 && <p class="note">{deleted ? 'No deleted dashboards.' : 'No earlier versions. Each save keeps the version that it replaces.'}</p>}
    <ul>{versions?.map(v => <li key={JSON.stringify([v.team, v.id, v.version])}>
      <span>{v.title} <span class="note">{describe(v)}</span></span>
      <ActionButton action={action} work={() => view(v)}>View and restore</ActionButton>
      {deleted && <ActionButton class="danger" action={action} work={() => purge(v)}
        confirm={`Permanently delete all versions of “${v.title}” (${describe(v)})? This cannot be undone.`}>Delete all versions permanently</ActionButton>}
    </li>)}</ul>
    <ActionStatus of={action} />
  </div>
}
