import { createContext, type JSX } from 'preact'
import { useContext, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { findActions } from './actions'
import { go } from './address'
import type { Groups } from './alerts/rules'
import { serverNow } from './clock'
import type { Entry as DashboardEntry } from './dashboards/model'
import { addressOf } from './dashboards/owner'
import { ruleTargets, type Target } from './findrules'
import { manualLink, readManual, settingsOf, type ManualHit } from './manual'
import { nameOf, places } from './places'
import { useLoaded } from './polled'
import { searchWords } from './server'
import { useSession, type Session } from './session'

const each = 6 // of a kind
const kinds = ['Dashboard', 'SLO', 'Active alert', 'Alert', 'Rule', 'Scrape pool', 'Node', 'Setting'] // in the order of the results

/** The tabs of views, which are found like the views themselves. */
const tabs: Target[] = [
  { kind: 'View', name: 'Cardinality', text: 'Series counts by metric and label (TSDB status)', to: 'browse?show=size' },
  { kind: 'View', name: 'Cost and use', text: 'Find expensive and unused metrics, and drop them', to: 'browse?show=cost', unscopedOnly: true },
  { kind: 'View', name: 'Rules', text: 'Alerting and recording rules', to: 'alerts?show=rules' },
  { kind: 'View', name: 'SLOs', text: 'Error budgets', to: 'alerts?show=objectives' },
  { kind: 'View', name: 'Dropped targets', text: 'Scrape targets that relabeling dropped', to: 'targets?health=dropped', unscopedOnly: true },
  { kind: 'View', name: 'Subscriptions', text: 'Alert subscriptions', to: 'alerts?show=subscriptions' },
]

const combobox = { type: 'search', role: 'combobox' } as object // whose type wants a <datalist>

/** Keeps those that have all words, names that begin like them first. */
function best(all: Target[], words: string[]): Target[] {
  const fits = all.filter(t => words.every(w => `${t.name} ${t.text} ${t.kind}`.toLowerCase().includes(w)))
  const rank = (t: Target): number => {
    const name = t.name.toLowerCase()
    return words.every(w => name.includes(w)) ? name.startsWith(words[0] ?? '') ? 0 : 1 : 2
  }
  return fits.sort((a, b) => rank(a) - rank(b)).slice(0, each)
}

/** What the server has besides metrics, asked for once a dialog. What fails is left out. */
async function others(session: Session): Promise<Target[]> {
  const { server } = session
  const ask = async (path: string): Promise<unknown> => server.ask(path).catch(() => null)
  const [dashboards, rules, pools, nodes, manual] = await Promise.all([
    ask('dashboards?all_teams=true') as Promise<{ dashboards: DashboardEntry[] | null } | null>,
    ask('rules') as Promise<Groups | null>,
    ask('scrape_pools') as Promise<{ scrapePools: string[] } | null>,
    session.scoped ? null : ask('status/flags').then(flags => (flags as Record<string, string> | null)?.['cluster-node'] ? ask('cluster/status') : null) as Promise<{ nodes: { name: string, address: string }[] } | null>,
    readManual(server).catch(() => []),
  ])
  return [
    ...(dashboards?.dashboards ?? []).map(d => ({ kind: 'Dashboard', name: d.title, text: [d.team ?? [], d.tags ?? []].flat().join(' '), to: addressOf(d, session) })),
    ...ruleTargets(rules?.groups ?? [], serverNow()),
    ...(pools?.scrapePools ?? []).map(name => ({ kind: 'Scrape pool', name, text: '', to: `targets?pool=${encodeURIComponent(name)}` })),
    ...(nodes?.nodes ?? []).map(n => ({ kind: 'Node', name: n.name, text: n.address, to: 'cluster' })),
    ...settingsOf(manual).map(s => ({ kind: 'Setting', name: s.name, text: s.text, to: manualLink('configuration', s.at) })),
  ]
}

async function findMetrics({ server }: Session, words: string[], signal: AbortSignal): Promise<Target[]> {
  const { results } = await server.search('metric_names', { ...searchWords(words), include_metadata: 'true', limit: String(each) }, signal)
  return (results as { name: string, help?: string }[]).map(m => ({ kind: 'Metric', name: m.name, text: m.help ?? '', to: `browse?metric=${encodeURIComponent(m.name)}` }))
}

async function findSections({ server }: Session, text: string, signal: AbortSignal): Promise<Target[]> {
  const hits = await server.ask('manual/search', { words: text }, signal) as ManualHit[]
  return hits.slice(0, each).map(h => ({ kind: 'Manual', name: h.heading === '' ? h.title : `${h.title} › ${h.heading}`, text: h.excerpt, to: manualLink(h.page, h.anchor) }))
}

/** Runs a search whenever its text changes. The previous results stay while it is pending, so that the list does not flicker. */
function useSearch(search: ((signal: AbortSignal) => Promise<Target[]>) | null, text: string): { found: Target[], pending: boolean, error: string } {
  const { data, error, loading } = useLoaded(search, [text], 0)
  return { found: error === '' ? data ?? [] : [], pending: search !== null && loading && error === '', error }
}

/** Opens the dialog. */
export const Finding = createContext<() => void>(() => undefined)

export const FindButton = (): JSX.Element =>
  <button class="find" onClick={useContext(Finding)} title="Search actions, metrics, dashboards, alerts, SLOs, nodes, settings and the manual">
    <svg viewBox="0 0 16 16" width="16" height="16" aria-hidden="true"><circle cx="6.5" cy="6.5" r="5" /><path d="M10 10l5 5" /></svg>
    <span>Search <kbd>{/Mac|iP/.test(navigator.userAgent) ? '⌘' : 'Ctrl '}K</kbd></span>
  </button>

/** The search dialog for actions, metrics, dashboards, alerts, nodes, settings and manual pages. */
export function Find({ open, show }: { open: boolean, show: (open: boolean) => void }): JSX.Element {
  const session = useSession()
  const dialog = useRef<HTMLDialogElement>(null)
  const [typed, type] = useState('')
  const [at, point] = useState(0)
  const [hasPressedEnter, setPressedEnter] = useState(false) // while the results were pending
  const words = typed.toLowerCase().split(/\s+/).filter(w => w !== '')
  const edit = (text: string): void => {
    type(text)
    point(0)
    setPressedEnter(false)
  }

  const searches = open && words.length > 0
  const rest = useSearch(open ? () => others(session) : null, '')
  const metrics = useSearch(searches ? signal => findMetrics(session, words, signal) : null, typed)
  const sections = useSearch(searches ? signal => findSections(session, typed, signal) : null, typed)
  const isPending = searches && [rest, metrics, sections].some(s => s.pending)

  useEffect(() => {
    const key = (e: KeyboardEvent): void => {
      if (e.key.toLowerCase() !== 'k' || !(e.ctrlKey || e.metaKey) || e.altKey || e.shiftKey) return
      e.preventDefault()
      show(true)
    }
    addEventListener('keydown', key)
    return () => removeEventListener('keydown', key)
  }, [])
  useLayoutEffect(() => { // before the next keystroke, which would otherwise go to the view
    if (!open) return
    edit('')
    dialog.current?.showModal()
  }, [open])

  const views = [...places.map(p => ({ kind: 'View', name: nameOf(p, session.scoped), text: p.aliases?.join(', ') ?? '', to: p.path })), ...tabs.filter(t => !(t.unscopedOnly && session.scoped))]
  const named = views.filter(v => v.name.toLowerCase().startsWith(words.join(' ')))
  const actions = findActions(session, words).map((a): Target => ({ ...a, kind: 'Action' }))
  const matching = (): Target[] => {
    const loaded = kinds.flatMap(kind => best(rest.found.filter(t => t.kind === kind), words))
    // Metric names match loosely, so they must not hide the alert or SLO whose name is being typed.
    const urgent = loaded.filter(t => ['Active alert', 'SLO'].includes(t.kind) && t.name.toLowerCase().startsWith(words.join(' ')))
    // The description of some setting contains almost any words, so the ranked sections of the manual come before such matches.
    const described = loaded.filter(t => t.kind === 'Setting' && !words.every(w => t.name.includes(w)))
    const otherViews = best(views.filter(v => !named.includes(v)), words)
    return [...new Set([...named, ...actions, ...urgent, ...metrics.found, ...loaded.filter(t => !described.includes(t)), ...otherViews, ...sections.found, ...described])]
  }
  const found = !open ? [] : words.length === 0 ? [...views, ...actions] : matching()
  const navigate = (t: Target | undefined): void => {
    if (!t) return
    dialog.current?.close()
    go(t.to)
    scrollTo(0, 0)
  }

  // Until all responses have arrived, the first result can belong to an earlier text. Views and actions require no request.
  const awaitsFirst = isPending && at === 0 && named.length + actions.length === 0
  useEffect(() => {
    if (!hasPressedEnter || awaitsFirst) return
    setPressedEnter(false)
    navigate(found[at])
  }, [hasPressedEnter, awaitsFirst])

  const keys = (e: KeyboardEvent): void => {
    if (e.key === 'Enter' && awaitsFirst) setPressedEnter(true)
    else if (e.key === 'Enter') navigate(found[at])
    else if (e.key === 'ArrowDown') point(Math.min(at + 1, found.length - 1))
    else if (e.key === 'ArrowUp') point(Math.max(at - 1, 0))
    else return
    e.preventDefault()
  }
  return <dialog ref={dialog} aria-label="Search" onClose={() => show(false)} onClick={e => {
    if (e.target === dialog.current) dialog.current?.close() // beside it
  }}>
    <input {...combobox} aria-expanded="true" aria-controls="found" aria-activedescendant={`found-${at}`} aria-label="Search" autocomplete="off"
      placeholder="Search actions, metrics, dashboards, alerts, SLOs, nodes, settings and the manual" value={typed} onInput={e => edit(e.currentTarget.value)} onKeyDown={keys} />
    <ul id="found" role="listbox" aria-label="Search results" aria-busy={isPending}>{found.map((t, i) => <li key={`${t.kind}${t.to}${t.name}`} id={`found-${i}`} class={t.kind === 'Manual' ? 'excerpt' : undefined} role="option" aria-selected={i === at}
      ref={e => {
        if (i === at) e?.scrollIntoView({ block: 'nearest' })
      }} onClick={() => navigate(t)}><b>{t.name}</b><span>{t.text}</span><i>{t.kind}</i></li>)}</ul>
    {metrics.error !== '' && <p class="error" role="alert">The results are incomplete. {metrics.error}</p>}
    {(hasPressedEnter || searches && found.length === 0 && metrics.error === '') && <p class="note">{isPending ? 'Searching…' : 'No results.'}</p>}
  </dialog>
}
