import { duration, seconds } from './format'
import type { Picked } from './picked'
import { bounded, fromParameter, withAnchor, type Span } from './span'

/** What Explore shows, and all that a link to it holds. */
export interface View extends Span {
  queries: string[]
  limits: (number | null)[] // of each query: a line across the graph
  ownAxes: boolean[] // of each query: its series have their own value axis
  events: boolean // alerts, restarts and new versions are marked
  show: 'graph' | 'table' | 'values' | 'heatmap' // table: an instant query; values: the points of the graph
  step: number | null // seconds; null: automatic
  exemplars: boolean
  picked: Picked
  changes: boolean // what else changed in the range is listed, if that is fixed
  changesFilter: string // label matchers for that list, as typed
  before: number // seconds, with what is compared; 0: with nothing
  ruleView: string // see InRuleView
}

const mostQueries = 26

export const letterOf = (query: number): string => String.fromCharCode(65 + query)

/** Returns a view with some of its queries. Each keeps its settings. */
export function keepQueries(v: View, keep: (query: string, i: number) => boolean): View {
  const kept = v.queries.flatMap((query, i) => keep(query, i) ? [{ query, limit: v.limits[i] ?? null, ownAxis: v.ownAxes[i] ?? false }] : [])
  // The marks of picked series depend on the position of their query.
  const picked = v.picked.startsWith('{') ? v.picked : ''
  return { ...v, picked, queries: kept.map(k => k.query), limits: kept.map(k => k.limit), ownAxes: kept.map(k => k.ownAxis) }
}

/** Returns a view with one more query, which has its own axis, because its values can have any magnitude. */
export function withRelatedQuery(v: View, query: string): View {
  const others = keepQueries(v, q => q !== '' && q !== query)
  return { ...others, picked: '', queries: [...others.queries, query], limits: [...others.limits, null], ownAxes: [...others.ownAxes, true] }
}

/** Reads the parameters that links to Prometheus' own page have. Range and time are those of the first query. */
export function parseView(p: URLSearchParams): View {
  const queries: string[] = []
  const limits: (number | null)[] = []
  for (let i = 0; i < mostQueries && p.has(`g${i}.expr`); i++) {
    queries.push(p.get(`g${i}.expr`) ?? '')
    const limit = p.get(`g${i}.limit`) ?? ''
    limits.push(limit === '' || Number.isNaN(Number(limit)) ? null : Number(limit))
  }
  const range = seconds(p.get('g0.range_input') ?? '') ?? 900
  const end = parseTime(p.get('g0.end_input') ?? p.get('g0.moment_input') ?? '')
  const tab = p.get('g0.tab')
  return {
    queries: queries.length > 0 ? queries : [''],
    limits,
    ownAxes: queries.map((_, i) => p.get(`g${i}.axis`) === 'own'),
    events: p.get('events') === '1',
    picked: p.get('series') ?? '',
    changes: p.get('changes') === '1',
    changesFilter: p.get('changes_filter') ?? '',
    ...withAnchor(p, { range: bounded(range), end }),
    show: tab === '1' || tab === 'table' ? 'table' : tab === 'heatmap' || tab === 'values' ? tab : 'graph',
    step: Math.ceil(seconds(p.get('g0.res_step') ?? p.get('g0.step_input') ?? '') ?? 0) || null,
    exemplars: p.get('g0.show_exemplars') === '1',
    before: seconds(p.get('before') ?? '') ?? 0,
    ruleView: p.get('rule_view') ?? '',
  }
}

/** The address of a view, which Prometheus' page understands too. */
export function linkTo(v: View): string {
  const from = fromParameter(v)
  if (v.queries.every(q => q === '') && !from && v.end === null && v.range === 900 && v.show === 'graph') return 'graph'
  const p = new URLSearchParams()
  v.queries.forEach((q, i) => {
    p.set(`g${i}.expr`, q)
    p.set(`g${i}.tab`, v.show)
    p.set(`g${i}.range_input`, duration(v.range))
    if (v.step !== null) {
      p.set(`g${i}.res_type`, 'custom')
      p.set(`g${i}.res_step`, String(v.step))
    }
    if (v.ownAxes[i]) p.set(`g${i}.axis`, 'own')
    if (v.exemplars) p.set(`g${i}.show_exemplars`, '1')
    if (v.end !== null) p.set(`g${i}.end_input`, new Date(v.end * 1000).toISOString().slice(0, 19).replace('T', ' '))
  })
  v.limits.forEach((l, i) => {
    if (l !== null) p.set(`g${i}.limit`, String(l))
  })
  if (from) p.set('from', from)
  if (v.picked !== '') p.set('series', v.picked)
  if (v.events) p.set('events', '1')
  if (v.changes) p.set('changes', '1')
  if (v.changes && v.changesFilter !== '') p.set('changes_filter', v.changesFilter)
  if (v.before > 0) p.set('before', duration(v.before))
  if (v.ruleView !== '') p.set('rule_view', v.ruleView)
  return `graph?${p.toString()}`
}

/** Prometheus writes times in UTC, without saying so. */
function parseTime(s: string): number | null {
  const m = /^(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d(?::\d\d)?)/.exec(s)
  const at = m ? Date.parse(`${m[1] ?? ''}T${m[2] ?? ''}Z`) : NaN
  return Number.isNaN(at) ? null : at / 1000
}
