import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { ActionButton, ActionStatus, useAction } from './action'
import { go, isZoomed, unzoom, useAddress, type Way } from './address'
import { Age } from './age'
import { CreateAlert } from './alerts/create'
import { beforeName, compareOffsets, beside, isComparable, spanBefore } from './before'
import { Changed } from './changed'
import { serverNow } from './clock'
import { Colours } from './colours'
import { downloadCSV, selector, timeTable, type Column } from './csv'
import { Menu } from './dashboards/menu'
import { SaveView } from './dashboards/save'
import { VariableNames } from './editorprops'
import { Events, useEvents } from './events'
import { captionOf } from './eventsource'
import { Examples } from './examples'
import { Exemplars, type Overlay } from './exemplars'
import { exploreVariables, useExpanded } from './expand'
import { Graph, type Plan, type Pointed } from './graph'
import { Heatmap } from './heatmap'
import { heats } from './histogram'
import { openIncident } from './incident'
import { InstantTable } from './instant'
import { exploreLimit } from './limit'
import { Page } from './page'
import { Palette } from './palette'
import { alertSeries, shownOf } from './picked'
import { Queries } from './queries'
import { Query } from './query'
import { QueryHistory, remember } from './queryhistory'
import { InRuleView, useServer, ViewNote } from './ruleview'
import { isRange, Samples } from './samples'
import { useSession } from './session'
import { ShareLink } from './sharelink'
import { anchoredEnd, chosenStep, pausedAt, useGrowth, zoomed } from './span'
import { StepSelect } from './stepselect'
import { unitOfBuckets } from './suggest'
import { Legend, Nearest, Values } from './tables'
import { keepQueries, letterOf, linkTo, parseView, type View } from './view'

const rememberAfter = 5000 // ms until a query that ran without Enter is added to the history

const tabs = [['graph', 'Graph'], ['table', 'Table'], ['values', 'Values'], ['heatmap', 'Heatmap']] as const

/** Explore, in the view of the rule that its address names, if any. */
export function Explore(): JSX.Element {
  const ruleView = useAddress().searchParams.get('rule_view') ?? ''
  return <InRuleView value={ruleView}><Contents key={ruleView} /></InRuleView>
}

/** Queries, their graph or values, and the legend. */
function Contents(): JSX.Element {
  const url = useAddress()
  const growth = useGrowth(url.searchParams.get('from'))
  const view = useMemo(() => parseView(url.searchParams), [url, growth])
  useLayoutEffect(() => { // an alert's link becomes what it stands for
    const since = Number(url.searchParams.get('since') ?? NaN)
    if (since > 0) show(openIncident(view, since, serverNow()), 'replace')
  }, [url])
  const show = (v: View, way?: Way): void => go(linkTo(v), way)
  const session = useSession()
  const server = useServer()
  const [, redraw] = useState(0)
  const [pointed, setPointed] = useState<{ index: number, at: Pointed | undefined } | null>(null)
  const point = (index: number | null, at?: Pointed): void => setPointed(index === null ? null : { index, at })
  const step = chosenStep(view, view.step)
  const { expanded, forRules } = useExpanded(view, step)
  const until = anchoredEnd(view, view.queries)
  const tableEnd = (i: number): number | null => anchoredEnd(view, view.queries.slice(i, i + 1)) ?? view.end
  const stepped = useMemo(() => expanded.map(q => view.show === 'table' || isRange(q) ? '' : q), [expanded]) // the others are instant queries
  const overlay = useMemo((): Overlay => ({ plot: null, drawn: () => undefined }), [])
  const now = useRef(view)
  now.current = view
  const { queries, earlier, colours } = useMemo(() => {
    const make = (): Queries => new Queries(session, () => redraw(n => n + 1), exploreLimit, server)
    return { queries: make(), earlier: make(), colours: new Colours(new Palette('explore')) }
  }, [])
  useEffect(() => () => {
    queries.close()
    earlier.close()
  }, [])
  useLayoutEffect(() => { // not after the next paint: it asks the server
    queries.pinned = earlier.pinned = alertSeries(view.picked)
    queries.show(stepped, view, step, { extremes: true, statistics: true, until })
    document.title = `${view.queries.find(q => q !== '') ?? 'Explore'} – Strandline`
  }, [stepped])

  const { panes } = queries
  const then = spanBefore({ ...view, end: until ?? view.end }, view.before, step)
  useEffect(() => earlier.show(view.before > 0 ? stepped : [], then, step), [stepped, then.end])
  useEffect(() => {
    const timer = setTimeout(() => view.queries.forEach(query => remember(query)), rememberAfter)
    return () => clearTimeout(timer)
  }, [view.queries.join('\n')])
  const frame = useMemo(() => view.before > 0 ? beside(queries.frame, earlier.frame, view.before) : queries.frame, [queries.frame, earlier.frame, view.before])
  const slots = useMemo(() => colours.assign(frame.rows), [frame])
  const rows = useMemo(() => shownOf(frame.rows, view.picked), [frame, view.picked])
  const lines = useMemo(() => rows.map(r => view.ownAxes[r.query] ? { ...r, looks: { axis: `Query ${letterOf(r.query)}` } } : r), [rows, view.ownAxes.join()])
  const { events, error, loading } = useEvents(view.events, view)
  const plan = useMemo((): Plan | undefined => {
    const marks = view.limits.flatMap(value => value === null ? [] : [{ value, colour: '--bad' }])
    if (marks.length + events.length === 0) return undefined
    return { marks, whole: true, together: 'explore', times: events.map(e => ({ at: e.at, text: captionOf(e), colour: e.bad ? '--bad' : '--quiet' })) }
  }, [view, events])
  const empty = view.queries.every(q => q.trim() === '')
  const graphed = !empty && view.show !== 'table'
  const [history, showHistory] = useState(false)
  const [allTools, showAllTools] = useState(false) // on a phone

  const change = (i: number, query: string, typing = false): void => {
    if (typing && query === view.queries[i]) return
    if (!typing) remember(query)
    show({ ...now.current, queries: now.current.queries.map((q, k) => k === i ? query : q) }, typing ? 'typing' : 'push')
    if (!typing && panes[i]?.error && query === view.queries[i]) queries.again()
  }
  const zoom = (start: number, end: number): void => show({ ...now.current, ...zoomed(view, frame.end, start, end) }, 'zoom')
  const showsChanges = view.changes && view.end !== null
  // The search compares two fixed periods, so it pauses a live view.
  const toggleChanges = (): void => show({ ...view, ...view.end === null && pausedAt(view, Math.floor(serverNow())), changes: !showsChanges })
  const toggleAxis = (i: number): void => show({ ...view, ownAxes: view.queries.map((_, k) => (view.ownAxes[k] ?? false) !== (k === i)) })
  const compareError = earlier.panes.find((p, i) => p.error !== '' && panes[i]?.error === '')?.error

  const exporting = useAction()
  const download = async (): Promise<void> => {
    let all = await queries.completeFrame()
    if (view.before > 0) all = beside(all, await earlier.completeFrame(), view.before)

    const columns = shownOf(all.rows, view.picked).flatMap(({ query, labels, values, then }): Column[] => {
      const column = { name: selector(labels) || (view.queries[query] ?? ''), source: letterOf(query), labels, values }
      return then ? [column, { ...column, name: `${column.name} (${beforeName(view.before)})`, values: then }] : [column]
    })
    downloadCSV('Explore', timeTable(all.times, columns))
  }

  return <Page span={view} newest={frame.end} go={span => show({ ...view, ...span })}>
    <VariableNames value={exploreVariables}>{view.queries.map((q, i) => <Query key={i} letter={letterOf(i)} text={q} expanded={expanded[i] ?? ''} pane={panes[i]} span={view} heatmap={view.show === 'heatmap'}
      run={(text, typing) => change(i, text, typing)} end={p => queries.end(p)}
      {...view.queries.length > 1 && i > 0 && view.show === 'graph' && { axis: { isOwn: view.ownAxes[i] ?? false, toggle: () => toggleAxis(i) } }}
      {...view.queries.length > 1 && { remove: () => show(keepQueries(view, (_, k) => k !== i)) }} />)}</VariableNames>
    {view.ruleView !== '' && <p class="note">These queries are evaluated like the rule. <ViewNote /> <button onClick={() => show({ ...view, ruleView: '' })}>Use my own view</button></p>}
    <div class="tools">
      {view.queries.length < 26 && !empty && <button class="quiet" onClick={() => show({ ...view, queries: [...view.queries, ''], limits: [...view.limits, null] })}>Add query</button>}
      <button class="quiet" aria-expanded={history} onClick={() => showHistory(!history)}>History</button>
      {graphed && <StepSelect span={view} step={view.step === null ? null : step} choose={s => show({ ...view, step: s })} />}
      {graphed && <select aria-label="Compare" value={String(view.before)} onChange={e => show({ ...view, before: Number(e.currentTarget.value) })}>
        <option value="0">Compare with…</option>
        {compareOffsets.map(([s, name]) => <option key={s} value={String(s)} disabled={!isComparable(s, step)}>{name}</option>)}
      </select>}
      {!empty && view.show === 'graph' && <button class="quiet" aria-pressed={view.exemplars} onClick={() => show({ ...view, exemplars: !view.exemplars })}>Exemplars</button>}
      {graphed && <button class="quiet" aria-pressed={view.events} title="Mark alerts, process restarts and version changes in the graph" onClick={() => show({ ...view, events: !view.events })}>Events</button>}
      {!empty && <SaveView view={view} />}
      {rows.length > 0 && <ActionButton class="quiet" action={exporting} work={download}>Download CSV</ActionButton>}
      {!empty && <CreateAlert queries={forRules} />}
      {!empty && <button class={view.end !== null || isZoomed() ? 'quiet find-changes' : 'quiet'} aria-pressed={showsChanges} title="List other metrics that changed significantly in this time range" onClick={toggleChanges}>What else changed?</button>}
      {!empty && <Menu stays text="Share">{() =>
        <ShareLink label="Link to this view" span={view} staleSince={() => queries.old ? frame.end : 0} addressWith={span => linkTo({ ...view, ...span })} />}</Menu>}
      {!empty && <button class="quiet more" aria-expanded={allTools} onClick={() => showAllTools(!allTools)}>{allTools ? 'Less' : 'More'}</button>}
      {!empty && <span class="tabs" role="group" aria-label="View">
        {tabs.filter(([tab]) => tab !== 'heatmap' || tab === view.show || heats(frame)).map(([tab, name]) => <button key={tab} aria-pressed={view.show === tab} onClick={() => show({ ...view, show: tab })}>{name}</button>)}
      </span>}
    </div>
    <ActionStatus of={exporting} />
    {history && <QueryHistory close={() => showHistory(false)} run={query => {
      showHistory(false)
      change(view.queries.length - 1, query)
    }} />}
    {empty && <section class="start">
      <p>Type a PromQL query and press Enter. The graph updates automatically. Or start with an example:</p>
      <Examples run={query => show({ ...view, queries: [query] })} />
    </section>}
    {expanded.map((q, i) => q.trim() !== '' && stepped[i] === '' && <section key={`${i} ${q}`} class="result">
      {view.queries.length > 1 && <h2>Query {letterOf(i)}</h2>}
      {isRange(q) ? <Samples query={q} end={tableEnd(i)} live={view.end === null} /> : <InstantTable query={q} end={tableEnd(i)} live={view.end === null} />}
    </section>)}
    {stepped.some(q => q.trim() !== '') && (view.show === 'values'
      ? <Values frame={frame} rows={rows} queries={view.queries} old={queries.old} lettered={view.queries.length > 1} />
      : view.show === 'heatmap'
        ? <Heatmap frame={frame} unit={unitOfBuckets(view.queries[0] ?? '')} old={queries.old} zoom={zoom} back={unzoom} point={point} />
        : <Graph frame={frame} rows={lines} slots={slots} old={queries.old} zoom={zoom} back={unzoom} point={point} {...plan && { plan }} onDraw={u => {
          overlay.plot = u
          overlay.drawn()
        }} />)}
    {view.show === 'graph' && view.exemplars && !empty && <Exemplars queries={stepped.filter(q => q.trim() !== '')} span={view} overlay={overlay} />}
    {compareError !== undefined && <p class="error" role="alert">Failed to load the values from {beforeName(view.before)}: {compareError}</p>}
    {graphed && !isComparable(view.before, step) && <p class="note warning">The step is too long for a comparison with {beforeName(view.before)}. Select a shorter time range or a longer offset.</p>}
    {view.end === null && <Age of={queries} />}
    {view.show === 'graph' && pointed?.at && <Nearest frame={frame} queries={view.queries} slots={slots} index={pointed.index} at={pointed.at} />}
    {!empty && view.changes && view.end !== null && <Changed view={{ ...view, end: view.end }} show={show} />}
    {!empty && <Legend live={view.end === null} frame={frame} queries={view.queries} slots={slots} picked={view.picked} pointed={view.show === 'values' ? null : pointed?.index ?? null} before={beforeName(view.before)} choose={picked => show({ ...view, picked })} />}
    {graphed && view.events && <Events events={events} error={error} loading={loading} />}
  </Page>
}
