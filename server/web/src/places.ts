import type { ComponentType } from 'preact'
import { Firing } from './firing'

export type PlaceName = 'Overview' | 'Explore' | 'Metrics' | 'Dashboards' | 'Alerts' | 'Targets' | 'Cluster' | 'Manual'

/** A top-level view of the UI. Views import the navigation bar, so app.tsx, not this file, maps them to components. */
export interface Place {
  path: string
  aliases?: string[] // paths of the equivalent pages in the Prometheus UI
  name: PlaceName
  scopedName?: string // replaces name for a user with a scope, who sees only a part of the view
  inFooter?: boolean // linked from the footer instead of the navigation bar
  badge?: ComponentType // shown next to the name in the navigation bar
}

/** The server must serve the UI at the same paths: see IsView in web.go. */
export const places: Place[] = [
  { path: '', name: 'Overview' },
  { path: 'graph', aliases: ['query'], name: 'Explore' },
  { path: 'browse', aliases: ['tsdb-status'], name: 'Metrics' },
  { path: 'dashboards', name: 'Dashboards' },
  { path: 'alerts', aliases: ['rules'], name: 'Alerts', badge: Firing },
  { path: 'targets', aliases: ['service-discovery'], name: 'Targets' },
  { path: 'cluster', aliases: ['status'], name: 'Cluster', scopedName: 'Queries' },
  { path: 'manual', name: 'Manual', inFooter: true },
]

export const nameOf = (p: Place, scoped: boolean): string => scoped ? p.scopedName ?? p.name : p.name

/** Returns the view that an address selects. The root with the parameters of a query selects Explore, as it did in version 0.7.0. */
export function placeOf({ pathname, searchParams }: URL): Place | undefined {
  const hasQuery = [...searchParams.keys()].some(key => key.startsWith('g0.'))
  const name = pathname === '/' && hasQuery ? 'graph' : pathname.slice(1)
  return places.find(p => p.path === name || p.aliases?.includes(name))
}
