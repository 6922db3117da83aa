import { isSameJSON } from '../samejson'
import { keepDraft, listDrafts, readDraft } from '../unsaved'
import type { Dashboard, Panel, Read, Row, Taken } from './model'
import { columns, place, settle, type Place } from './place'

/**
 * A dashboard that is being edited. This tab keeps it until it is saved, even across a reload. It is stored under the ID in its
 * URL, which can differ from the ID under which it is saved.
 */
export interface Draft extends Omit<Read, 'source'> {
  team: string // that stores it
  notes?: Taken['notes'] // what could not be taken over from a file
  unnamed?: boolean // the ID is temporary, and the first save derives one from the title
  restores?: boolean // the draft is an earlier version
  untouched?: boolean // it has nothing that would be lost if it were discarded
}

const keyPrefix = 'dashboard '

// Teams can have dashboards with the same ID.
const key = (id: string, team: string): string => keyPrefix + JSON.stringify([id, team])

export const draftOf = (id: string, team: string): Draft | null => readDraft(key(id, team)) as Draft | null

/** Stores a draft, or deletes it if it is null. */
export const keep = (id: string, team: string, draft: Draft | null): void => keepDraft(key(id, team), draft, draft?.untouched !== true)

/** Returns the drafts of this tab that have unsaved changes, with the IDs in their URLs. */
export const unsavedDrafts = (): { id: string, draft: Draft }[] => listDrafts(keyPrefix)
  .map(entry => ({ id: (JSON.parse(entry.key.slice(keyPrefix.length)) as [string])[0], draft: entry.draft as Draft }))
  .filter(({ draft }) => !draft.untouched)

/** Returns a copy of a draft with a change. */
export function edited(draft: Draft, change: (d: Draft) => void): Draft {
  const next = structuredClone(draft)
  change(next)
  if (JSON.stringify(next) === JSON.stringify(draft)) return draft
  delete next.untouched
  return next
}

/** Returns a draft that continues from a version that has just been saved, so that its next save replaces that version. */
export function rebased(draft: Draft, saved: Draft): Draft {
  const untouched = draft.shared === saved.shared && isSameJSON(draft.dashboard, saved.dashboard)
  return { ...draft, id: saved.id, version: saved.version, unnamed: false, restores: false, untouched }
}

/** Derives an ID from a title. It leaves space for a suffix. */
export const idOf = (title: string): string =>
  title.normalize('NFKD').toLowerCase().replace(/[^a-z0-9]+/g, '-').replace(/^-|-$/g, '').slice(0, 50) || 'dashboard'

/** Derives an ID from a title that no other dashboard has. */
export const newId = (title: string): string => `${idOf(title)}-${Date.now().toString(36)}`

/** Splits a list at its commas. A comma after a backslash is part of an item. */
export const list = (text: string): string[] => text.split(/(?<!\\),/).map(x => x.trim().replaceAll('\\,', ',')).filter(x => x !== '')

/** The inverse of list. */
export const listText = (items: string[] = []): string => items.map(x => x.replaceAll(',', '\\,')).join(', ')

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

/** Adds a panel to the end of a row, and returns its index. */
export function addToRow(row: Row, panel: Panel): number {
  row.panels ??= []
  const bottom = Math.max(0, ...place(row.panels).map(p => p.top + p.height))
  const isPositioned = row.panels.some(p => p.left !== undefined)
  return row.panels.push({ ...structuredClone(panel), ...isPositioned && { left: 0, top: bottom } }) - 1
}

/** Adds a panel to the end of a dashboard, and returns its position. It gets a new row if the last one would hide or repeat it. */
export function add(dashboard: Dashboard, panel: Panel): string {
  dashboard.rows ??= []
  let row = dashboard.rows.at(-1)
  if (!row || row.collapsed || row.repeat !== undefined) {
    row = {}
    dashboard.rows.push(row)
  }
  return `${dashboard.rows.length - 1}.${addToRow(row, panel)}`
}

/** Puts a copy of a panel next to it. A copy with the same coordinates is laid out below the original. */
export function duplicate(row: Row, at: number): void {
  const panel = row.panels?.[at]
  if (panel) row.panels?.splice(at + 1, 0, structuredClone(panel))
}
