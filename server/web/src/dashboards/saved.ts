import { useMemo, useRef, useState } from 'preact/hooks'
import { usePolled, type Polled } from '../polled'
import type { Draft } from './drafts'
import type { Read } from './model'
import { pathOf } from './owner'

const refreshInterval = 15_000 // ms

/** The saved version of a dashboard. */
export interface Saved {
  read: Read | null
  polled: Polled<Read>
  replace: (saved: Draft) => void // reports a save by this tab
}

/** Keeps the saved version of a dashboard current, so that a wall display follows its changes. It loads nothing unless it is enabled. */
export function useSaved(id: string, team: string, enabled: boolean): Saved {
  const polled = usePolled<Read>(enabled ? pathOf(id, team) : '', {}, refreshInterval)

  // The next edit can begin before the next response, and must start from the saved version.
  const [own, setOwn] = useState<{ read: Read, polled: Read | null } | null>(null)
  const latest = useRef(polled)
  latest.current = polled
  const newest = own?.polled === polled.data ? own.read : polled.data

  // Each response is a new object, which would make all panels compute their lines again.
  const text = useMemo(() => JSON.stringify(newest), [newest])
  const read = useMemo(() => newest, [text])

  const replace = (saved: Draft): void => {
    if (saved.id !== id) return
    const shared = saved.shared ?? read?.shared ?? false
    setOwn({ read: { id, source: 'stored', team, version: saved.version, shared, dashboard: saved.dashboard }, polled: latest.current.data })
    latest.current.again()
  }
  return { read, polled, replace }
}
