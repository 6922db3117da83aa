import { go, type Way } from '../address'
import { parseSpan, putSpan, type Span } from '../span'

export const tabs = { alerts: 'Alerts', rules: 'Rules', silences: 'Silences', objectives: 'SLOs', subscriptions: 'Subscriptions' } as const
export type Tab = keyof typeof tabs

/** What the view of alerts shows, and all that a link to it holds. */
export interface View extends Span {
  tab: Tab
  search: string
  state: string // only these; "": all
  group: string // a label's name; "": not in groups
  within: string[] // groups that are unfolded
  open: string // what has its details shown
  alert: string // the labels of the alert whose page is shown, as JSON; "": none
  expr: string // the expression in that alert's notification, which is graphed if its rule is not listed
  owner: string | null // the team of that alert's rule; "": it has none; null: unknown
  creating: boolean // the editor for a new alert or, on their tab, a new SLO is open
}

const day = 86400

const kindOf = (tab: string): string => tab === 'objectives' ? 'slo' : 'alert'

export function parseView(url: URL): View {
  const p = url.searchParams
  const tab = p.get('show') ?? (url.pathname.endsWith('rules') ? 'rules' : 'alerts')
  return {
    ...parseSpan(p, day), tab: tab in tabs ? tab as Tab : 'alerts', search: p.get('search') ?? '', state: p.get('state') ?? '',
    group: p.get('group') ?? '', within: p.getAll('within'), open: p.get('open') ?? '',
    alert: p.get('alert') ?? '', expr: p.get('expr') ?? '', owner: p.get('owner'), creating: p.get('new') === kindOf(tab),
  }
}

export function linkTo(v: View): string {
  const p = new URLSearchParams()
  if (v.tab !== 'alerts') p.set('show', v.tab)
  for (const name of ['search', 'state', 'group', 'open', 'alert', 'expr'] as const) if (v[name] !== '') p.set(name, v[name])
  if (v.alert !== '' && v.owner !== null) p.set('owner', v.owner)
  if (v.creating) p.set('new', kindOf(v.tab))
  for (const w of v.within) p.append('within', w)
  const isSLOPage = v.tab === 'objectives' && v.open !== '' // whose default range depends on its SLO
  if (isSLOPage || v.range !== day || v.end !== null || v.from) putSpan(p, v)
  return p.size === 0 ? 'alerts' : `alerts?${p.toString()}`
}

/** Identifies an SLO in the URL. Each owner has its own names. */
export const sloKey = ({ name, stored }: { name: string, stored?: { team: string, tenant?: string } | undefined }): string =>
  stored ? `${stored.team}/${stored.tenant ?? ''}/${name}` : name

/** Changes what is shown. */
export type Show = (change: Partial<View>, way?: Way) => void
export const showFrom = (v: View): Show => (change, way) => go(linkTo({ ...v, ...change }), way)
