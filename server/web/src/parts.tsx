import type { JSX } from 'preact'
import { base } from './address'
import { serverNow } from './clock'
import { duration, time } from './format'
import type { Labels } from './result'
import { linkTo, parseView } from './view'

const signs: Record<string, string> = { firing: '▲', page: '▲', error: '⚠', failing: '⚠', pending: '◔', ticket: '△', inactive: '–', unknown: '–', no_data: '–', over: '✓', held: '‖', silenced: '⊘', ok: '✓', up: '✓', down: '▼', dropped: '⊘' }

/** Returns the display name of a state. URLs identify resolved alerts as "over". */
export const stateName = (state: string): string => state === 'over' ? 'resolved' : state

/** A state as an icon and a label, so that it does not depend on color. */
export const State = ({ is, word = stateName(is) }: { is: string, word?: string }): JSX.Element => <span class={`is ${is}`}><span aria-hidden="true">{signs[is]} </span>{word}</span>

export const Marks = ({ labels, names }: { labels: Labels, names: string[] }): JSX.Element => <>
  {names.filter(n => labels[n] !== undefined).map(n => <span key={n}><i>{n}=</i>{labels[n]} </span>)}
</>

/** The address of a query's graph. */
export const graphOf = (query: string, range = 3600, ruleView = ''): string =>
  base + linkTo({ ...parseView(new URLSearchParams()), queries: [query], range, ruleView })

/** The address of the incident for which an alert fires: what it measures, around the time when that began. */
const incidentOf = (query: string, since: number, series: Labels, ruleView: string): string => `${base}graph?${new URLSearchParams({ 'g0.expr': query, 'g0.tab': '1', since: String(since), ...Object.keys(series).length > 0 && { series: JSON.stringify(series) }, ...ruleView && { rule_view: ruleView } }).toString()}`

/** An expression that opens in Explore; that of an alert around the time when its condition began to hold. */
export const Expression = ({ query, range, since, series = {}, ruleView = '' }: { query: string, range?: number, since?: number | null, series?: Labels, ruleView?: string }): JSX.Element =>
  <a class="expression" title="Open in Explore" href={since ? incidentOf(query, since, series, ruleView) : graphOf(query, range, ruleView)}><code>{query}</code></a>

/** How long ago something was, as one reads it at a glance: its largest unit. */
export function ago(t: number): string {
  const s = Math.max(0, serverNow() - t)
  const size = [604800, 86400, 3600, 60].find(u => s >= u) ?? 1
  return duration(Math.floor(s / size) * size)
}

export const Since = ({ t }: { t: number | null }): JSX.Element => t === null ? <span>–</span> : <span title={new Date(t * 1000).toISOString()}>{time(t)} <i>{ago(t)} ago</i></span>

/** Text of users, in which links can be followed. */
export function Prose({ text }: { text: string }): JSX.Element {
  return <>{text.split(/(https?:\/\/[^\s<>"']+[^\s<>"'.,;:!?)])/).map((part, i) => i % 2 === 0 ? part : <a key={i} href={part} target="_blank" rel="noreferrer">{part}</a>)}</>
}

/** Buttons of which one or none is chosen, with how many there are of each. */
export function Choice({ label, of, chosen, choose }: { label: string, of: { name: string, count: number }[], chosen: string, choose: (name: string) => void }): JSX.Element {
  return <span class="choice" role="group" aria-label={label}>
    {of.map(({ name, count }) => <button key={name} aria-pressed={name === chosen} onClick={() => choose(name === chosen ? '' : name)}><State is={name} /> {count.toLocaleString('en')}</button>)}
  </span>
}

/** Shows the warnings and infos of the query of a rule or an SLO. */
export const QueryAnnotations = ({ of: { warnings = [], infos = [] } }: { of: { warnings?: string[], infos?: string[] } }): JSX.Element =>
  <>{[...warnings, ...infos].map(w => <p key={w} class="note warning">{w}</p>)}</>
