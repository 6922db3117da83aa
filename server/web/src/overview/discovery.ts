import { scopeOf } from '../dashboards/choices'
import type { Dashboard, Entry, Panel, Read } from '../dashboards/model'
import { pathOf } from '../dashboards/owner'
import { withFilters } from '../dashboards/selectors'
import { timingOf } from '../dashboards/timing'
import { queryOf, withTimes, type Scope } from '../dashboards/variables'
import { defaultInterval } from '../interval'
import { denied, ServerError } from '../server'
import { stepOf, type Span } from '../span'
import { costOf, countSeries, maxWindow, selectorsIn, type Client, type Period } from './cost'

const maxChecked = 20 // dashboards, in addition to the built-in ones
const maxProbes = 8 // selectors per dashboard
const maxPreviews = 2
const maxPreviewAttempts = 4
const maxStats = 4 // per preview
const maxGraphs = 2 // per preview
const extraCandidates = 2 // panels of each kind that can replace those that are empty or expensive

/** A panel with its ID in the address of its dashboard. */
export interface Placed { panel: Panel, id: string }

/** Some panels of a dashboard, with the default values of its variables. */
export interface Preview { entry: Entry, interval: string | undefined, scope: Scope, stats: Placed[], graphs: Placed[] }

export interface Discovery {
  withData: Entry[]
  previews: Preview[]
  unchecked: number // dashboards beyond the limit
}

/** What the search needs to know about the user and the server. */
export interface Context {
  server: Client
  team: string
  ownFilters: string[] // select the server's own metrics; in the form of ad hoc filters
  period: Period
  signal: AbortSignal
}

interface Candidate { entry: Entry, dashboard: Dashboard, filters: string[] }

/** The built-in dashboards that are previewed if the user has too few others, the most useful first. */
const previewedBuiltIns = ['node-exporter', 'server']
const builtIns = [...previewedBuiltIns, 'objectives', 'cluster', 'go']

/** Reports whether a dashboard comes with Strandline. Those of a program that embeds the server have the same source. */
export const isBuiltIn = ({ source, id }: Entry): boolean => source === 'shipped' && builtIns.includes(id)

/** Sorts dashboards by relevance: the team's own, then those of others, then the built-in ones. */
export function byRelevance(entries: Entry[], team: string): Entry[] {
  const rank = (e: Entry): number => {
    if (isBuiltIn(e)) return 2 + builtIns.indexOf(e.id)
    return (e.team ?? '') === team ? 0 : 1
  }
  return entries.toSorted((a, b) => rank(a) - rank(b) || a.title.localeCompare(b.title))
}

const expressionsOf = ({ queries = [] }: Panel): string[] => queries.filter(q => !q.hidden).map(q => q.expr)

const spanOf = ({ start, end }: Period): Span => ({ range: end - start, end: null })

const withBuiltIns = (scope: Scope, period: Period): Scope => withTimes(scope, spanOf(period), stepOf(spanOf(period)), defaultInterval, period.end)

/** Matches a label matcher whose value contains a variable, with the comma after it. */
const variableMatcher = /\w+\s*(=~|!~|!=|=)\s*("[^"]*\$[\w{][^"]*"|'[^']*\$[\w{][^']*')\s*,?/g

/** Returns the first selectors of a dashboard without the matchers that depend on variables, which are expensive to resolve. */
export function probesOf({ rows = [] }: Dashboard): string[] {
  const expressions = rows.flatMap(r => r.panels ?? []).flatMap(expressionsOf).slice(0, maxProbes)
  const constant = expressions.map(expr => expr.replace(variableMatcher, '').replace(/\[[^\]]*\$[^\]]*\]/g, '[5m]'))
  return selectorsIn(constant).filter(selector => !selector.includes('$') && !/^\{\s*\}$/.test(selector)).slice(0, maxProbes)
}

/** Returns null if the server rejects a request, so that one invalid or deleted dashboard does not hide the others. */
async function unlessRejected<T>(request: Promise<T>): Promise<T | null> {
  try {
    return await request
  } catch (e) {
    const isOutage = e instanceof TypeError || e instanceof ServerError && e.status >= 500
    if (isOutage || denied(e)) throw e
    return null
  }
}

/** Loads a dashboard, and returns null if it has no data. */
async function check(entry: Entry, { server, ownFilters, period, signal }: Context): Promise<Candidate | null> {
  const { dashboard } = (await server.answer(pathOf(entry.id, entry.team ?? ''), {}, signal)).data as Read
  const filters = entry.source === 'shipped' && entry.tags?.includes('strandline') ? ownFilters : []
  const probes = probesOf(dashboard).map(selector => withFilters(selector, filters))
  return await countSeries(server, probes, period, 1, signal) > 0 ? { entry, dashboard, filters } : null
}

/** Returns the first panels of some types that have data and are cheap. */
async function pickPanels(dashboard: Dashboard, types: Panel['type'][], count: number, scope: Scope, { server, period, signal }: Context): Promise<Placed[]> {
  const visible = (dashboard.rows ?? []).flatMap((row, i) =>
    row.collapsed || row.repeat ? [] : (row.panels ?? []).map((panel, k) => ({ panel, id: `${i}.${k}` })))
  const hasShortRange = (panel: Panel): boolean => timingOf(panel, { range: maxWindow, end: null }, defaultInterval, 0, scope).span.range <= maxWindow
  const candidates = visible.filter(({ panel }) => types.includes(panel.type) && !panel.repeat && hasShortRange(panel))

  const picked: Placed[] = []
  const queue = candidates.slice(0, count + extraCandidates)
  const variables = withBuiltIns(scope, period)
  while (picked.length < count && queue.length > 0) {
    const batch = queue.splice(0, count - picked.length)
    const costs = await Promise.all(batch.map(({ panel }) => unlessRejected(costOf(server, expressionsOf(panel).map(expr => queryOf(expr, variables)), period, signal))))
    picked.push(...batch.filter((_, i) => costs[i] === 'cheap'))
  }
  return picked
}

/** Returns null if a dashboard has no panel that can be shown cheaply. */
async function previewOf({ entry, dashboard, filters }: Candidate, context: Context): Promise<Preview | null> {
  const { variables = [], interval } = dashboard
  const runsQueries = variables.some(v => v.query !== undefined) // their cost is unknown
  if (runsQueries) return null

  const { server, period, signal } = context
  const scope = await scopeOf(server, variables, () => [], { ...spanOf(period), end: period.end }, signal, undefined, filters)
  const [stats, graphs] = await Promise.all([
    pickPanels(dashboard, ['number', 'gauge'], maxStats, scope, context),
    pickPanels(dashboard, ['graph'], maxGraphs, scope, context),
  ])
  return stats.length + graphs.length === 0 ? null : { entry, interval, scope, stats, graphs }
}

/** Finds the dashboards that have data in the user's scope, and selects panels from the most relevant ones. It reads no samples. */
export async function discover(context: Context): Promise<Discovery> {
  const { server, team, signal } = context
  const { dashboards } = (await server.answer('dashboards', { all_teams: 'true' }, signal)).data as { dashboards: Entry[] | null }
  const valid = byRelevance(dashboards ?? [], team).filter(e => e.error === undefined)
  const checked = valid.filter((e, i) => i < maxChecked || isBuiltIn(e))

  const candidates = (await Promise.all(checked.map(entry => unlessRejected(check(entry, context))))).filter(c => c !== null)

  const previews: Preview[] = []
  const previewable = candidates.filter(({ entry }) => !isBuiltIn(entry) || previewedBuiltIns.includes(entry.id))
  for (const candidate of previewable.slice(0, maxPreviewAttempts)) {
    const preview = await unlessRejected(previewOf(candidate, context))
    if (preview) previews.push(preview)
    if (previews.length === maxPreviews) break
  }
  return { withData: candidates.map(c => c.entry), previews, unchecked: valid.length - checked.length }
}
