import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, go, unzoom, useAddress, type Way } from '../address'
import { VariableNames } from '../editorprops'
import { defaultInterval } from '../interval'
import { useOwnMatchers } from '../ownseries'
import { Page } from '../page'
import { Palette } from '../palette'
import { PollStatus } from '../polled'
import { useSession } from '../session'
import { parseSpan, putSpan, spanFrom, stepOf, useGrowth, zoomed, type Span } from '../span'
import { AnnotationControls, Markers, useAnnotations } from './annotations'
import { dependents, maxValues } from './choices'
import { Controls } from './controls'
import { Check, Field, focusInvalidField, Pick } from './fields'
import { Health } from './health'
import { BoardPalette } from './lines'
import { Links } from './links'
import { addToRow, fresh, put } from './drafts'
import { EditBar, EditButtons } from './editbar'
import type { Dashboard, Row, Variable } from './model'
import { useNow } from './now'
import { linkedOwner, OwnerNote } from './owner'
import { countOf, PanelView } from './panel'
import { place } from './place'
import { copies, findPanel, maxRepeats } from './repeat'
import { useSaved, type Saved } from './saved'
import { useScope } from './scope'
import type { Board } from './scrape'
import { selectionOf, SelectionOf } from './selection'
import { ExitKiosk, Share } from './share'
import { useDraft, type Editing } from './undo'
import { secondsOr, interpolate, withTimes, type Scope } from './variables'

/** Shows a dashboard of a team. */
export function BoardView({ id, team }: { id: string, team: string }): JSX.Element {
  const session = useSession()
  const editing = useDraft(id, team)
  const palette = useMemo(() => new Palette(`dashboard ${id}`), [id])
  const { draft } = editing

  // A dashboard that has never been saved cannot be loaded.
  const [openedUnsaved] = useState(draft?.version === '')
  const saved = useSaved(id, team, !draft || !openedUnsaved && draft.id === id)
  const { read, polled: { error } } = saved

  // A copied address must open the same dashboard for the members of other teams.
  const params = useAddress().searchParams
  const owner = read && !params.has('owner') && params.get('id') === id ? linkedOwner(read, session) : null
  useLayoutEffect(() => {
    if (owner !== null) go(`dashboards?${new URLSearchParams([...params, ['owner', owner]]).toString()}`, 'replace')
  }, [owner])

  const shown = draft ?? read
  if (shown) return <BoardPalette value={palette}><Shown id={id} team={team} dashboard={shown.dashboard} editing={editing} saved={saved} /></BoardPalette>
  return <Page>{error !== '' && <p class="error" role="alert">{error} <a href={`${base}dashboards`}>All dashboards</a></p>}{error !== '' && session.who?.teams?.includes(team) && <OwnerNote team={team} />}</Page>
}

/** What of the address a dashboard reads, and how it is changed. */
function useView(dashboard: Dashboard): { p: URLSearchParams, span: Span, link: (change: (p: URLSearchParams) => void) => string, show: (change: (p: URLSearchParams) => void, way?: Way) => void } {
  const p = useAddress().searchParams
  const fallback = spanFrom(dashboard.from) ?? { range: secondsOr(dashboard.range, 3600), end: null }
  const span = ['range', 'end', 'from'].some(name => p.has(name)) ? parseSpan(p, fallback.range) : fallback
  useGrowth(span.from?.text)
  const link = (change: (p: URLSearchParams) => void): string => {
    const next = new URLSearchParams(p)
    change(next)
    return `dashboards?${next.toString()}`
  }
  return { p, span, link, show: (change, way) => go(link(change), way) }
}

interface ShownProps { id: string, team: string, dashboard: Dashboard, editing: Editing, saved: Saved }

function Shown({ id, team, dashboard, editing, saved }: ShownProps): JSX.Element {
  const { draft } = editing
  const { read } = saved
  const { variables = [], rows = [] } = dashboard
  const session = useSession()
  const { p, span, link, show } = useView(dashboard)
  const ownMatchers = useOwnMatchers(read?.source === 'shipped' && read.dashboard.tags?.includes('strandline') === true)
  const { scope, error } = useScope(variables, name => p.getAll(`var-${name}`), span, ownMatchers)
  const newest = useRef(0)
  useLayoutEffect(() => {
    document.title = `${dashboard.title} – Strandline`
  }, [dashboard])

  const move = (to: Span, way?: Way): void => show(q => putSpan(q, to), way)
  const board = useMemo((): Board | null => scope && { span, scope, interval: secondsOr(dashboard.interval, 0) }, [scope, span.range, span.end, span.from?.time, dashboard])
  const now = useNow(dashboard.links ?? [], span.end === null, 0)
  const withBuiltIns = useMemo(() => scope && withTimes(scope, span, stepOf(span), defaultInterval, now), [scope, span.range, span.end, now])
  const names = useMemo(() => [...withBuiltIns ?? []].flatMap(([name, v]) => v.filters ? [] : [name]), [withBuiltIns])
  const annotations = useAnnotations(dashboard.annotations ?? [], p.getAll('annotation'), board)
  const choose = (name: string, values: string[]): void => show(q => {
    q.delete(`var-${name}`)
    for (const v of values) q.append(`var-${name}`, v)
    for (const d of dependents(variables, name)) q.delete(`var-${d.name}`)
  })
  const selection = useMemo(() => selectionOf(variables, scope), [dashboard, scope])
  const change = (f: (d: Dashboard) => void): void => editing.edit(d => f(d.dashboard))

  const isEditing = draft !== null
  const wanted = p.get('panel')
  const panel = useMemo(() => scope && wanted !== null ? findPanel(rows, scope, wanted, isEditing) : null, [dashboard, scope, wanted, isEditing])

  // The parameter reveal scrolls once to the panel or row that was just added or edited.
  const reveal = p.get('reveal')
  useEffect(() => {
    if (reveal === null || !scope) return
    const target = document.getElementById(`panel-${findPanel(rows, scope, reveal, isEditing) ?? ''}`) ?? document.querySelector(`[data-row="${parseInt(reveal, 10)}"]`)
    target?.scrollIntoView({ block: 'center' })
    show(q => q.delete('reveal'), 'replace')
  }, [reveal, scope === null])

  const staleSince = (): number => session.live.interrupted ? newest.current : 0
  return <Page span={span} newest={staleSince()} go={to => move(to)}><SelectionOf value={selection}>
    <div class="title">
      <h1><a href={`${base}dashboards`}>Dashboards</a> / {wanted === null ? dashboard.title : <a href={base + link(q => q.delete('panel'))} onClick={e => focusInvalidField() !== null && e.preventDefault()}>{dashboard.title}</a>}</h1>
      {withBuiltIns && dashboard.links && <Links links={dashboard.links} scope={withBuiltIns} />}
      {!draft && (p.has('kiosk') ? <ExitKiosk to={link(q => q.delete('kiosk'))} /> : <span class="acts-of-board">
        <Share id={id} team={team} span={span} staleSince={staleSince} />
        <button class="quiet" onClick={() => show(q => q.set('kiosk', '1'))}>Kiosk mode</button>
        {read && session.mayStore && <EditButtons team={team} read={read} edit={editing.reset} />}
      </span>)}
    </div>
    {draft && <EditBar {...editing} read={read} draft={draft} change={change} saved={saved.replace} />}
    {!draft && !session.live.unreachable && <PollStatus on={saved.polled} />}
    {span.end === null && <Health newest={() => newest.current} />}
    {read?.source === 'stored' && <OwnerNote team={team} />}
    {dashboard.description && <p class="note">{dashboard.description}</p>}
    {scope && <div class="variables">
      <Controls variables={variables} scope={scope} span={span} choose={choose} />
      <AnnotationControls of={annotations} toggle={name => show(q => flip(q, 'annotation', name))} />
    </div>}
    {scope && <LimitNotices rows={rows} scope={scope} />}
    {error !== '' && <p class="error" role="alert">{error}</p>}
    {board && wanted !== null && panel === null && <p class="note warning">The panel of this link does not exist, so all panels are shown.</p>}
    <VariableNames value={names}><Markers value={annotations.markers}>{board && rows.flatMap((row, i) => copies(row.repeat, board.scope, isEditing).map(({ suffix, scope }) =>
      <RowView key={`${i}${suffix}`} row={row} index={i} id={`${i}${suffix}`} board={scope === board.scope ? board : { ...board, scope }} only={panel}
        open={p.getAll('row').includes(`${i}${suffix}`) === (row.collapsed === true)} tables={p.getAll('table')}
        {...draft ? { change: (f: (r: Row) => void) => change(d => d.rows?.[i] && f(d.rows[i])), remove: () => change(d => d.rows?.splice(i, 1)), variables } : {}}
        toggle={() => show(q => flip(q, 'row', `${i}${suffix}`))}
        reportNewest={t => newest.current = Math.max(newest.current, t)}
        zoom={(start, end) => move(zoomed(span, newest.current, start, end), 'zoom')}
        back={unzoom}
        link={(id, { full, table }) => link(q => {
          if (full !== undefined) q.delete('panel')
          if (full) q.set('panel', id)
          if (table !== undefined) flip(q, 'table', id)
        })} />))}</Markers></VariableNames>
    {!board && error === '' && <p class="note">Loading variables…</p>}
    {rows.length === 0 && <p class="note">This dashboard has no panels yet.{draft ? ' Click Add panel to create one.' : session.mayStore && ' Click Edit to add one.'}</p>}
  </SelectionOf></Page>
}

/** Adds a value to a list in the address, or takes it out. */
function flip(p: URLSearchParams, name: string, value: string): void {
  const others = p.getAll(name).filter(v => v !== value)
  const was = others.length < p.getAll(name).length
  p.delete(name)
  for (const v of was ? others : [...others, value]) p.append(name, v)
}

/** Warns about variables with more values than queries and repeats can use. */
function LimitNotices({ rows, scope }: { rows: Row[], scope: Scope }): JSX.Element {
  const repeated = new Set(rows.flatMap(r => [r, ...r.panels ?? []]).map(x => x.repeat))
  return <>{[...scope].map(([name, v]) => <>
    {v.truncated && v.pattern === undefined && <p class="note warning" role="alert">Variable {name} has more than {maxValues.toLocaleString('en')} values, so All may omit series. Narrow its selector, or set a custom all value such as <code>.+</code>.</p>}
    {repeated.has(name) && v.values.length > maxRepeats && <p class="note warning">Repeating only the first {maxRepeats.toLocaleString('en')} values of variable {name}. Select fewer values.</p>}
  </>)}</>
}

interface RowProps {
  row: Row
  index: number
  id: string
  board: Board
  only: string | null // the panel that is shown alone
  open: boolean
  tables: string[]
  toggle: () => void
  reportNewest: (newest: number) => void
  zoom: (start: number, end: number) => void
  back: () => void
  link: (id: string, change: { full?: boolean, table?: boolean }) => string
  change?: (f: (r: Row) => void) => void // while the dashboard is edited
  remove?: () => void
  variables?: Variable[]
}

function RowView({ row, index, id, board, only, open, tables, toggle, link, change, remove, variables = [], ...common }: RowProps): JSX.Element | null {
  const panels = useMemo(() => {
    const all = (row.panels ?? []).flatMap((panel, i) => copies(panel.repeat, board.scope, change !== undefined).map(({ suffix, scope }) => ({ panel, i, id: `${id}.${i}${suffix}`, board: scope === board.scope ? board : { ...board, scope } })))
    const places = place(all.map(a => a.panel))
    return all.map((a, i) => ({ ...a, place: places[i] ?? { left: 0, top: 0, width: 24, height: 8 } })).sort((a, b) => a.place.top - b.place.top || a.place.left - b.place.left)
  }, [row, board, id, change === undefined])
  const shown = only === null ? panels : panels.filter(p => p.id === only)
  if (only !== null && shown.length === 0) return null
  const title = interpolate(row.title ?? '', board.scope)
  const isOpen = open || title === '' || only !== null

  // The ID of a copy contains the value of its variable, so the editor continues with the position of the panel.
  const editPanel = (at: number) => (f: (r: Row, at: number) => void): void => change?.(r => {
    const { repeat } = r.panels?.[at] ?? {}
    f(r, at)
    if (only !== null && r.panels?.[at]?.repeat !== repeat) go(link(`${index}.${at}`, { full: true }), 'replace')
  })

  return <section class="band" data-row={index} aria-label={title === '' ? 'Panels' : title}>
    {title !== '' && only === null && <h2><button class="quiet" aria-expanded={isOpen} onClick={toggle}>{isOpen ? '▾' : '▸'} {title}{!isOpen && <span class="note"> {countOf(row.panels ?? [])}</span>}</button></h2>}
    {change && only === null && <RowForm row={row} variables={variables} form={i => go(link(`${id}.${i}`, { full: true }))} change={change} remove={remove} />}
    {isOpen && <div class={only === null ? 'grid' : 'grid only'}>{shown.map(p => <PanelView key={only === null ? p.id : p.i} {...common} {...p} table={tables.includes(p.id)} full={only !== null} link={to => link(p.id, to)}
      {...change ? { variables, edit: editPanel(p.i) } : {}}
      place={only === null ? p.place : { left: 0, top: 0, width: 24, height: 16 }} />)}</div>}
  </section>
}

/** The settings of a row, shown while the dashboard is being edited. */
function RowForm({ row, variables, form, change, remove }: { row: Row, variables: Variable[], form: (panel: number) => void, change: (f: (r: Row) => void) => void, remove: (() => void) | undefined }): JSX.Element {
  return <div class="fields edit">
    <Field label="Row title" size={24} placeholder="No title" value={row.title} set={text => change(r => put(r, 'title', text))} />
    {variables.length > 0 && <Pick label="Repeat by" value={row.repeat} none="None" of={variables.map(v => v.name)} set={name => change(r => put(r, 'repeat', name))} />}
    <Check label="Collapsed by default" value={row.collapsed} set={on => change(r => put(r, 'collapsed', on || undefined))} />
    <button onClick={() => change(r => form(addToRow(r, fresh)))}>Add panel</button>
    <button class="danger" onClick={remove}>Delete row and {countOf(row.panels ?? [])}</button>
  </div>
}
