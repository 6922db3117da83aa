import { keepDraft, readDraft } from '../unsaved'
import type { Dashboard, Panel, Read, Row, Taken } from './model'
import { columns, place, settle, type Place } from './place'

/** A dashboard that is being changed. This tab keeps it until it is saved, also over a reload. */
export interface Draft extends Omit<Read, 'source'> {
  team: string // that stores it
  notes?: Taken['notes'] // what could not be taken over from a file
  unnamed?: boolean // the ID is temporary, and the first save derives one from the title
  restores?: boolean // the draft is an earlier version
}

// Teams can have dashboards with the same ID.
const key = (id: string, team: string): string => `dashboard ${JSON.stringify([id, team])}`

export const draftOf = (id: string, team: string): Draft | null => readDraft(key(id, team)) as Draft | null

/** Stores a draft, or deletes it if it is null. A draft that is not changed does not warn before the tab closes. */
export const keep = (id: string, team: string, draft: Draft | null, changed = true): void => keepDraft(key(id, team), draft, changed)

/** An id for a title. */
export const idOf = (title: string): string =>
  title.normalize('NFKD').toLowerCase().replace(/[^a-z0-9]+/g, '-').replace(/^-|-$/g, '').slice(0, 60) || 'dashboard'

/** The texts between commas. */
export const list = (text: string): string[] => text.split(',').map(x => x.trim()).filter(x => x !== '')

/** Sets a field, or takes it out if there is nothing in it. */
export function put<T extends object, K extends keyof T>(to: T, name: K, value: T[K] | '' | undefined): void {
  // eslint-disable-next-line @typescript-eslint/no-dynamic-delete -- a field that is left out has its default
  if (value === '' || value === undefined || Number.isNaN(value) || Array.isArray(value) && value.length === 0) delete to[name]
  else to[name] = value
}

/** Sets the time range of a dashboard or panel to a duration, or to a start such as now/d. */
export function putRange(to: Pick<Panel, 'range' | 'from'>, text: string): void {
  put(to, 'from', text.startsWith('n') ? text : '')
  put(to, 'range', text.startsWith('n') ? '' : text)
}

const within = (n: number, least: number, most: number): number => Math.min(Math.max(n, least), most)

/** Moves a panel or changes its size by columns and lines; the others make room. */
export function arrange(row: Row, at: number, by: Partial<Place>): void {
  const panels = row.panels ?? []
  const places = place(panels)
  const was = places[at]
  if (!was) return
  const width = within(was.width + (by.width ?? 0), 2, columns)
  places[at] = { width, height: within(was.height + (by.height ?? 0), 2, 200), left: within(was.left + (by.left ?? 0), 0, columns - width), top: Math.max(0, was.top + (by.top ?? 0)) }
  settle(places, at).forEach((to, i) => {
    const p = panels[i]
    if (!p) return
    Object.assign(p, p.repeat === undefined ? to : { width: to.width, height: to.height })
  })
}

/** The query of a new panel, which the editor selects so that typing replaces it. */
export const placeholderQuery = 'up'

/** The initial options of a new panel. */
export const fresh: Panel = { title: 'New panel', type: 'graph', queries: [{ expr: placeholderQuery }] }

/** Adds a panel to the end of the last row, or of the one that is named. */
export function add(dashboard: Dashboard, panel: Panel, row = (dashboard.rows?.length ?? 0) - 1): void {
  dashboard.rows ??= []
  const to = dashboard.rows[row] ?? {}
  if (!dashboard.rows.includes(to)) dashboard.rows.push(to)
  const panels = to.panels ??= []
  const places = place(panels)
  const bottom = Math.max(0, ...places.map(p => p.top + p.height))
  panels.push({ ...structuredClone(panel), ...panels.some(p => p.left !== undefined) ? { left: 0, top: bottom } : {} })
}
