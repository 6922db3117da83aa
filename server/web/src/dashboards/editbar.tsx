import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { go, useAddress, type Way } from '../address'
import { download } from '../download'
import { restoreFocus } from '../focus'
import { plural } from '../format'
import { errorMessage, ServerError, type Server } from '../server'
import { useSession } from '../session'
import { add, fresh, idOf, keep, type Draft } from './drafts'
import { Check, Field } from './fields'
import { Menu } from './menu'
import type { Dashboard, Read } from './model'
import { mayEdit, pathOf } from './owner'
import { Settings } from './settings'
import type { Editing } from './undo'
import { Versions } from './versions'

interface Props extends Editing {
  read: Read | null // the saved dashboard; null if it was not loaded or is new
  draft: Draft
  change: (f: (d: Dashboard) => void) => void
  saved: (d: Draft) => void // receives the draft with its new version
}

const panelsOf = (d: Dashboard): number => (d.rows ?? []).reduce((n, r) => n + (r.panels?.length ?? 0), 0)

/** Opens an unsaved dashboard of the user's own team. */
export function begin(draft: Draft, way?: Way): void {
  keep(draft.id, draft.team, draft)
  go(`dashboards?id=${encodeURIComponent(draft.id)}`, way)
}

/**
 * Saves a draft over the version that was read, or as a new dashboard, and returns it with its new version. It keeps the sharing
 * unless the draft changes that.
 */
async function save(server: Server, draft: Draft): Promise<Draft> {
  const { id, team, version, shared, dashboard } = draft
  const result = await server.change('PUT', pathOf(id, team, { version, shared: String(shared ?? '') }), dashboard) as { version: string }
  return { ...draft, version: result.version }
}

/** The buttons that start editing a saved dashboard or one of its earlier versions. */
export function EditButtons({ read, team, edit }: { read: Read, team: string, edit: (d: Draft) => void }): JSX.Element {
  const session = useSession()
  const { id, source, dashboard } = read
  if (source === 'file' || !mayEdit(session, team)) return <button onClick={() => begin({ id: `${id}-copy`, team: session.team, version: '', dashboard })}>Edit a copy</button>
  const version = source === 'stored' ? read.version : ''
  return <>
    {source === 'stored' && <Menu stays text="Version history">{() => <Versions id={id} team={team} current={version} open={edit} />}</Menu>}
    <button class="start-editing" onClick={() => edit({ id, team, version, dashboard })}>Edit</button>
  </>
}

/** Returns the URL of the current view, with another dashboard ID, and with all panels or only one. */
function viewOf(id: string, panel?: string): string {
  const p = new URLSearchParams(location.search)
  p.set('id', id)
  if (panel === undefined) p.delete('panel')
  else p.set('panel', panel)
  return `dashboards?${p.toString()}`
}

/** Returns the ID under which a draft is saved. A new dashboard is named after its title. */
const finalId = (draft: Draft): string => draft.unnamed ? draft.id.replace('new', idOf(draft.dashboard.title).slice(0, 50)) : draft.id

/** The buttons that add to a draft, and that undo and redo changes. */
function DraftButtons({ draft: { id, dashboard: { rows = [] } }, change, undo, redo }: Props): JSX.Element {
  return <>
    <button onClick={() => {
      change(d => add(d, fresh))
      go(viewOf(id, `${Math.max(0, rows.length - 1)}.${rows.at(-1)?.panels?.length ?? 0}`))
    }}>Add panel</button>
    <button onClick={() => change(d => (d.rows ??= []).push({ title: 'New row' }))}>Add row</button>
    <button data-repeatable disabled={!undo} title="Ctrl-Z" onClick={undo}>Undo</button>
    <button data-repeatable disabled={!redo} title="Ctrl-Shift-Z" onClick={redo}>Redo</button>
    {useAddress().searchParams.has('panel') && <button onClick={() => go(viewOf(id))}>Back to dashboard</button>}
  </>
}

/** The toolbar of a dashboard that is being edited. */
export function EditBar(props: Props): JSX.Element {
  const { read, draft, edit, change, saved } = props
  const { id, team } = draft
  const session = useSession()
  const [error, fail] = useState('')
  const [conflict, set] = useState(false)
  const [busy, setBusy] = useState(false) // a second change would conflict with the one in flight
  const [settings, showSettings] = useState(false)
  const section = useRef<HTMLElement>(null)
  useLayoutEffect(() => { // the toolbar and the Edit button replace each other
    if (document.activeElement === document.body) section.current?.focus({ preventScroll: true })
    return () => restoreFocus('.start-editing')
  }, [])
  const may = session.mayStore
  const run = (work: Promise<unknown>): void => {
    fail('')
    set(false)
    setBusy(true)
    work.catch((e: unknown) => {
      session.judge(e)
      if (e instanceof ServerError && e.status === 409) set(true)
      fail(errorMessage(e))
    }).finally(() => setBusy(false))
  }
  const saveAs = async (as: string, version: string): Promise<void> => {
    const stored = await save(session.server, { ...draft, id: as, version })
    if (as === id) saved(stored)
    edit(null)
    go(viewOf(as), 'replace')
  }
  const overwrite = async (): Promise<void> => {
    const { version } = await session.server.ask(pathOf(id, team)) as Read
    await saveAs(id, version)
  }
  const copy = (): void => run(saveAs(`${idOf(draft.dashboard.title)}-${Date.now().toString(36)}`, ''))
  const remove = async (): Promise<void> => {
    await session.server.change('DELETE', pathOf(id, team, { version: draft.version }))
    edit(null)
    go('dashboards')
  }
  return <section class="editbar" aria-label="Edit dashboard" ref={section} tabIndex={-1}>
    <div class="fields">
      <Field label="Dashboard title" size={20} value={draft.dashboard.title} set={text => text.trim() !== '' && change(d => d.title = text)} />
      <DraftButtons {...props} />
      <button aria-expanded={settings} onClick={() => showSettings(!settings)}>Settings and variables</button>
      {session.managesAllTeams && session.who?.teams && <Check label="Share with all teams" value={draft.shared ?? read?.shared} set={shared => edit({ ...draft, shared })} />}
      <button class="primary" disabled={!may || busy} onClick={() => run(saveAs(finalId(draft), draft.version))}>{draft.restores ? 'Restore this version' : 'Save'}</button>
      <button disabled={busy} onClick={() => {
        edit(null)
        go(!read && draft.version === '' ? 'dashboards' : viewOf(id), 'replace')
      }}>Discard changes</button>
      <button disabled={busy} onClick={() => run(session.server.file('dashboards/import?format=yaml', draft.dashboard).then(f => download(`${id}.yaml`, f)))}>Export YAML</button>
      {draft.version !== '' && may && <button class="danger" disabled={busy} onClick={() => run(remove())}>Delete dashboard and {plural(panelsOf(draft.dashboard), 'panel')}</button>}
    </div>
    {!may && <p class="note">Saving requires {session.storingRequires}. Your changes are kept only in this browser tab.</p>}
    {conflict ? <div class="error" role="alert">Someone else has saved a dashboard with this ID. Choose which version to keep:{' '}
      <button onClick={() => run(overwrite())}>Overwrite with mine</button>{' '}
      <button onClick={() => edit(null)}>Discard mine</button>{' '}
      <button onClick={copy}>Keep both</button>
    </div> : error !== '' && <p class="error" role="alert">{error}</p>}
    {draft.notes && draft.notes.length > 0 && <details class="taken" open><summary>{plural(draft.notes.length, 'feature')} could not be imported</summary>
      <ul>{draft.notes.map((n, i) => <li key={i}>{n.panel && <b>{n.panel}: </b>}{n.text}</li>)}</ul></details>}
    {settings && <Settings dashboard={draft.dashboard} change={change} />}
  </section>
}
