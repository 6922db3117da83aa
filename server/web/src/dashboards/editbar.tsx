import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { ActionButton, ActionError, ActionStatus, useAction } from '../action'
import { go, useAddress } from '../address'
import { download } from '../download'
import { restoreFocus } from '../focus'
import { plural } from '../format'
import { useSession } from '../session'
import { hasUnsavedWork } from '../unsaved'
import { begin } from './begin'
import { ConflictChoices } from './conflict'
import { add, fresh, idOf, type Draft } from './drafts'
import { Check, Field, focusInvalidField, hasPendingInput } from './fields'
import { Menu } from './menu'
import type { Dashboard, Read } from './model'
import { mayEdit } from './owner'
import { Settings } from './settings'
import { deleteDashboard, saveDraft, type Conflict } from './store'
import type { Editing } from './undo'
import { Versions } from './versions'

interface Props extends Editing {
  read: Read | null // the saved dashboard; null if it was not loaded or is new
  draft: Draft
  change: (f: (d: Dashboard) => void) => void
  saved: (d: Draft) => void // receives the draft with its new version
}

const panelsOf = (d: Dashboard): number => (d.rows ?? []).reduce((n, r) => n + (r.panels?.length ?? 0), 0)

/** The buttons that start editing a saved dashboard or one of its earlier versions. */
export function EditButtons({ read, team, edit }: { read: Read, team: string, edit: (d: Draft) => void }): JSX.Element {
  const session = useSession()
  const { id, source, dashboard } = read
  if (source === 'file' || !mayEdit(session, team)) {
    const copy: Draft = { id: `${id.slice(0, 59)}-copy`, team: session.team, version: '', dashboard, untouched: true }
    return <button onClick={() => begin(copy, session.team)}>Edit a copy</button>
  }

  const version = source === 'stored' ? read.version : ''
  return <>
    {source === 'stored' && <Menu stays text="Version history">{() => <Versions id={id} team={team} current={version} open={edit} />}</Menu>}
    <button class="start-editing" onClick={() => edit({ id, team, version, dashboard, untouched: true })}>Edit</button>
  </>
}

/** Returns the URL of the current view with all panels, and with some parameters replaced. */
function viewWith(params: Record<string, string>): string {
  const p = new URLSearchParams(location.search)
  p.delete('panel')
  for (const [name, value] of Object.entries(params)) p.set(name, value)
  return `dashboards?${p.toString()}`
}

/** Returns the ID under which a draft is saved. A new dashboard is named after its title. */
const finalId = (draft: Draft): string => draft.unnamed ? draft.id.replace('new', idOf(draft.dashboard.title)) : draft.id

/** Wraps a click handler that closes fields, so that it does not drop invalid text. */
const ifValid = (click: () => void) => (): void => {
  if (focusInvalidField() === null) click()
}

function requireValidFields(): void {
  const label = focusInvalidField()
  if (label !== null) throw new ActionError(`Correct the field “${label}” first.`)
}

/** The buttons that add to a draft, and that undo and redo changes. */
function DraftButtons({ change, undo, redo }: Props): JSX.Element {
  const panel = useAddress().searchParams.get('panel')
  const addPanel = (d: Dashboard): void => go(viewWith({ panel: add(d, fresh) }))
  const addRow = (d: Dashboard): void => {
    d.rows = [...d.rows ?? [], { title: 'New row' }]
    go(viewWith({ reveal: String(d.rows.length - 1) }), panel === null ? 'replace' : 'push')
  }
  return <>
    <button onClick={ifValid(() => change(addPanel))}>Add panel</button>
    <button onClick={ifValid(() => change(addRow))}>Add row</button>
    <button data-repeatable disabled={!undo} title="Ctrl-Z" onClick={undo}>Undo</button>
    <button data-repeatable disabled={!redo} title="Ctrl-Shift-Z" onClick={redo}>Redo</button>
    {panel !== null && <button onClick={ifValid(() => go(viewWith({ reveal: panel })))}>Back to dashboard</button>}
  </>
}

/** The toolbar of a dashboard that is being edited. */
export function EditBar(props: Props): JSX.Element {
  const { read, draft, reset, edit, rebase, change, saved } = props
  const { dashboard } = draft
  const session = useSession()
  const action = useAction()
  const [conflict, setConflict] = useState<Conflict | null>(null)
  const [hasSaved, setHasSaved] = useState(false)
  const [settings, showSettings] = useState(false)
  const section = useRef<HTMLElement>(null)
  useLayoutEffect(() => { // the toolbar and the Edit button replace each other
    if (document.activeElement === document.body) section.current?.focus({ preventScroll: true })
    return () => restoreFocus('.start-editing')
  }, [])

  // A field applies its text only on blur, so the page's own check for unsaved work can miss it.
  useLayoutEffect(() => {
    const applyText = (e: Event): void => {
      if (document.activeElement instanceof HTMLElement) document.activeElement.blur()
      if (hasUnsavedWork()) e.preventDefault()
    }
    addEventListener('beforeunload', applyText)
    return () => removeEventListener('beforeunload', applyText)
  }, [])

  const close = (to: string): void => {
    reset(null)
    if (section.current?.isConnected) go(to, 'replace') // A slow request must not pull the user out of another view.
  }

  const shared = draft.shared ?? (read?.id === draft.id && read.shared)
  const save = async (id: string, version: string): Promise<void> => {
    requireValidFields()

    // Deleting a dashboard has ended its sharing, so a restore renews that. Only an admin can change it otherwise.
    const isRestore = id === draft.id && version === '' && shared === true
    const result = await saveDraft(session.server, { ...draft, id, version }, isRestore || (session.managesAllTeams ? draft.shared : undefined))
    setConflict('attempt' in result ? result : null)
    if ('attempt' in result) return

    // The editor stays open if the user has continued to edit in the meantime.
    saved(result)
    setHasSaved(true)
    const isTyping = section.current?.isConnected === true && hasPendingInput()
    if (rebase(result)?.untouched && !isTyping) close(viewWith({ id }))
  }

  const remove = async (version: string): Promise<void> => {
    const result = await deleteDashboard(session.server, { ...draft, version })
    setConflict(result)
    if (!result) close('dashboards')
  }

  const exportYAML = async (): Promise<void> => {
    requireValidFields()
    download(`${draft.id}.yaml`, await session.server.file('dashboards/import?format=yaml', dashboard))
  }

  // After a conflict, the dashboard to show is theirs.
  const exists = conflict ? conflict.theirs !== null : read !== null || draft.version !== ''
  const discard = (): void => close(exists ? viewWith({ id: conflict?.draft.id ?? draft.id }) : 'dashboards')
  const discardQuestion = draft.untouched ? undefined : `Discard your unsaved changes to “${dashboard.title}”? This cannot be undone.`
  const panels = plural(panelsOf(dashboard), 'panel')
  const deleteQuestion = `Delete “${dashboard.title}” and its ${panels}? You can restore the last saved version under Recently deleted.`
  const may = session.mayStore

  return <section class="editbar" aria-label="Edit dashboard" ref={section} tabIndex={-1}>
    <div class="fields">
      <Field label="Dashboard title" size={20} value={dashboard.title} check={text => text.trim() === '' ? 'Enter a title.' : ''} set={text => change(d => d.title = text)} />
      <DraftButtons {...props} />
      <button aria-expanded={settings} onClick={settings ? ifValid(() => showSettings(false)) : () => showSettings(true)}>Settings and variables</button>
      {session.managesAllTeams && session.who?.teams && <Check label="Share with all teams" value={shared} set={on => edit(d => d.shared = on)} />}
      <ActionButton class="primary" action={action} disabled={!may} work={() => save(finalId(draft), draft.version)}>{draft.restores ? 'Restore this version' : 'Save'}</ActionButton>
      <ActionButton action={action} work={discard} confirm={discardQuestion}>Discard changes</ActionButton>
      <ActionButton action={action} work={exportYAML}>Export YAML</ActionButton>
      {draft.version !== '' && may && <ActionButton class="danger" action={action} work={() => remove(draft.version)} confirm={deleteQuestion}>Delete dashboard and {panels}</ActionButton>}
    </div>
    {!may && <p class="note">Saving requires {session.storingRequires}. Your changes are kept only in this browser tab.</p>}
    {hasSaved && action.running === null && !conflict && action.error === '' && <p class="note" role="status">{draft.untouched ? 'Saved.' : 'Saved. Your later changes are not saved yet.'}</p>}
    <ActionStatus of={action} />
    {conflict && <ConflictChoices conflict={conflict} action={action} save={save} remove={remove} discard={discard} discardQuestion={discardQuestion} />}
    {draft.notes && draft.notes.length > 0 && <details class="taken" open><summary>{plural(draft.notes.length, 'feature')} could not be imported</summary>
      <ul>{draft.notes.map((n, i) => <li key={i}>{n.panel && <b>{n.panel}: </b>}{n.text}</li>)}</ul></details>}
    {settings && <Settings dashboard={dashboard} change={change} />}
  </section>
}
