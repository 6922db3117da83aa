import type { ComponentChildren, JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { base } from '../address'
import { serverNow } from '../clock'
import { exactProps } from '../copy'
import { useVariant } from '../embedded'
import { detailed, duration, plural, time } from '../format'
import { labelFilter } from '../labelfilter'
import { PollStatus, usePolled, type Polled } from '../polled'
import { compare, number, type Labels } from '../result'
import { Rows } from '../rows'
import { viewOfRule } from '../ruleview'
import { useSession } from '../session'
import { alertPageLink, onsetChangesLink } from './alertlink'
import { AlertValue } from './alertvalue'
import { FiringPeriods, Strip, useHistory, type History } from './history'
import { endedWithoutData, explainHold, holdKeywords } from './hold'
import { HoldBadge, NoDataBadge } from './holdbadge'
import { OwnerBadge } from './owner'
import { Choice, Expression, Marks, Prose, Since, State, stateName } from '../parts'
import { active, alerting, candidatesOf, idOf, own, ruleOf, seriesLabels, states, summaryOf, teamOf, type Alert, type Group, type Groups, type Placed } from './rules'
import { AlertSilences } from './silenceform'
import { silencer, type Silences } from './silences'
import { type Show, type View } from './state'

interface Vector { result: { metric: Labels, value: [number, string] }[] }

/** The alerts of a moment that is past, as their series tell. */
function useThen(end: number | null, rules: Map<string, Placed[]>): Alert[] {
  const at = String(end ?? '')
  const fired = usePolled<Vector>(end === null ? '' : 'query', { query: 'ALERTS', time: at }, 0)
  const began = usePolled<Vector>(end === null ? '' : 'query', { query: 'ALERTS_FOR_STATE', time: at }, 0)
  return useMemo(() => {
    const since = new Map(began.data?.result.map(r => [idOf(r.metric), number(r.value[1])]))
    return (fired.data?.result ?? []).map(({ metric }) => ({
      id: idOf(metric), state: metric.alertstate === 'firing' ? 'firing' : 'pending', labels: own(metric), annotations: {}, value: null, unit: '',
      began: since.get(idOf(metric)) ?? null, ended: null, from: ruleOf(own(metric), rules), hold: null,
    }))
  }, [fired.data, began.data, rules])
}

/** Adds those that fired within the range and are over. */
function withPast(now: Alert[], history: History, rules: Map<string, Placed[]>): Alert[] {
  const all = new Map(now.map(a => [a.id, a]))
  for (const [id, { labels, list }] of history.periods) {
    if (all.has(id)) continue
    all.set(id, { id, state: 'over', labels: own(labels), annotations: {}, value: null, unit: '', began: list.at(-1)?.from ?? null, ended: Math.min(list.at(-1)?.to ?? 0, serverNow()), from: ruleOf(own(labels), rules), hold: null,
      endedWithoutData: list.at(-1)?.endedWithoutData === true })
  }
  return [...all.values()].sort((a, b) => states.indexOf(a.state) - states.indexOf(b.state) || (b.ended ?? b.began ?? 0) - (a.ended ?? a.began ?? 0) || (a.id < b.id ? -1 : 1))
}

/** A line of the list: an alert, or the head of a group. */
type Line = { alert: Alert } | { group: string, alerts: Alert[] }

function linesOf(alerts: Alert[], group: string, within: string[]): Line[] {
  if (group === '') return alerts.map(alert => ({ alert }))
  const groups = new Map<string, Alert[]>()
  for (const a of alerts) {
    const name = a.labels[group] ?? ''
    groups.set(name, [...groups.get(name) ?? [], a])
  }
  return [...groups].flatMap(([name, list]): Line[] => [{ group: name, alerts: list }, ...within.includes(name) ? list.map(alert => ({ alert })) : []])
}

const counts = (alerts: Alert[]): { name: string, count: number }[] => states.map(name => ({ name, count: alerts.filter(a => a.state === name).length }))

const countHeld = (alerts: Alert[]): number => alerts.filter(a => a.hold !== null).length

/** Lists firing and pending alerts, and alerts that resolved within the time range. */
export function Active({ view, show, silences }: { view: View, show: Show, silences: Polled<Silences> }): JSX.Element {
  const { full } = useVariant()
  const polled = usePolled<Groups>('rules', { type: 'alert' }, view.end === null ? 5000 : 0)
  const groups: Group[] = polled.data?.groups ?? []
  const rules = useMemo(() => alerting(groups), [polled.data])
  const history = useHistory(view, rules)
  const then = useThen(view.end, rules)
  const now = useMemo(() => active(groups), [polled.data])
  const all = useMemo(() => withPast(view.end === null ? now : then, history, rules), [now, then, view.end, history.periods, rules])
  const found = useMemo(() => {
    const matches = labelFilter(view.search)
    return all.filter(a => matches(a.labels, ...Object.values(a.annotations), ...holdKeywords(a.hold)))
  }, [all, view.search])
  const { shared, differ } = useMemo(() => compare(all.map(a => a.labels)), [all])
  const { scoped } = useSession()
  const managers = silences.data?.alertmanagers ?? []
  const silencesOf = useMemo(() => silencer(silences.data), [silences.data])
  // Alertmanager reports the current silences, which do not apply to a time in the past.
  const silenced = useMemo(() => new Set(view.end === null ? found.filter(a => a.state !== 'over' && silencesOf(a.labels).by.length > 0) : []), [found, silencesOf, view.end])
  const hasChosenState = (a: Alert): boolean => {
    if (view.state === 'silenced') return silenced.has(a)
    if (view.state === 'held') return a.hold !== null
    return view.state === '' || a.state === view.state
  }
  const shown = found.filter(hasChosenState)
  const held = { name: 'held', count: countHeld(found) }
  const offersHeld = held.count > 0 || view.state === 'held'
  const lines = linesOf(shown, view.group, view.within)
  // The labels of a single alert are not listed as common labels, so its row has all of them.
  const names = (all.length === 1 ? shared.map(([name]) => name) : differ).filter(n => n !== 'alertname')

  const draw = (line: Line, open: boolean): JSX.Element => 'alert' in line
    ? <button class={`row alert ${line.alert.state}`} aria-expanded={open} title="Show details, or silence this alert" onClick={() => show({ open: open ? '' : line.alert.id })}>
        <State is={line.alert.state} />
        <span class="name">
          {silenced.has(line.alert) && <span class="badge">{silencesOf(line.alert.labels).partial ? 'partly silenced' : 'silenced'}</span>}
          <b>{line.alert.labels.alertname}</b>{' '}
          {line.alert.hold && <HoldBadge hold={line.alert.hold} state={line.alert.state} />}
          {line.alert.endedWithoutData && <NoDataBadge />}
          <Marks labels={line.alert.labels} names={names} />
        </span>
        <span class="summary">{summaryOf(line.alert) || <code>{line.alert.from?.rule.query}</code>}</span>
        <AlertValue of={line.alert} />
        <span class="since"><Since t={line.alert.ended ?? line.alert.began} /></span>
        <Strip history={history} list={history.periods.get(line.alert.id)?.list ?? []} />
      </button>
    : <button class="row group" aria-expanded={view.within.includes(line.group)} onClick={() => show({ within: view.within.includes(line.group) ? view.within.filter(w => w !== line.group) : [...view.within, line.group] })}>
        <span class="name"><b>{line.group || `No ${view.group} label`}</b></span>
        <span>
          {countHeld(line.alerts) > 0 && <span class="badge held">{countHeld(line.alerts).toLocaleString('en')} held</span>}
          {counts(line.alerts).filter(c => c.count > 0).map(c => <span key={c.name}><State is={c.name} word={`${c.count.toLocaleString('en')} ${stateName(c.name)}`} /> </span>)}
        </span>
      </button>

  return <>
    <PollStatus on={polled} />
    {history.error}
    {managers.map(m => m.error !== undefined && !m.unreachable && <p key={m.url} class="note warning">Failed to load silences from {m.url}: {m.error}</p>)}
    {managers.some(m => m.alertsOmitted) && <p class="note warning">Some silences match too many alerts, so these alerts are not marked as silenced here. The silences still apply.</p>}
    {full && silences.data && managers.length === 0 && [...rules.values()].flat().some(({ rule }) => !rule.webhook) && <p class="note warning">No Alertmanager is configured, so alerts cannot be silenced, and those without a webhook notify nobody. Add one to the <code>alertmanagers</code> setting.</p>}
    {all.length > 0 && <div class="filters">
      <input type="search" aria-label="Search alerts" placeholder="Filter by text or label=value" value={view.search} onInput={e => show({ search: e.currentTarget.value }, 'typing')} />
      <Choice label="State" of={[...counts(found), ...offersHeld ? [held] : [], ...managers.length > 0 ? [{ name: 'silenced', count: silenced.size }] : []]} chosen={view.state} choose={state => show({ state })} />
      <label>Group by <select value={view.group} onChange={e => show({ group: e.currentTarget.value, within: [] })}>
        <option value="">None</option>
        {[...new Set([...differ, ...view.group === '' ? [] : [view.group]])].map(n => <option key={n} value={n}>{n}</option>)}
      </select></label>
      {!scoped && managers.map(({ url }) => <a key={url} href={`${url}/#/silences`} target="_blank" rel="noreferrer">Open Alertmanager{managers.length > 1 && ` (${new URL(url).host})`}</a>)}
    </div>}
    {shared.length > 0 && all.length > 1 && <p class="note">Common labels: <Marks labels={Object.fromEntries(shared)} names={shared.map(s => s[0])} /></p>}
    {polled.data && all.length === 0 && <NoAlerts rules={[...rules.values()].flat().length} view={view} />}
    {all.length > 0 && lines.length === 0 && <p class="note">No alerts match the filter. <button onClick={() => show({ search: '', state: '' })}>Show all</button> <button onClick={() => show({ tab: 'rules', state: '' })}>Search rules instead</button></p>}
    {lines.length > 0 && <Headings view={view} />}
    <Rows label="Alerts" rows={lines} keyOf={l => 'alert' in l ? l.alert.id : `group ${l.group}`} draw={draw} open={view.open}
      details={l => 'alert' in l ? <Details alert={l.alert} view={view} rules={rules}>
        <AlertSilences labels={l.alert.labels} active={now} silenced={silencesOf(l.alert.labels)} silences={silences} />
      </Details> : <></>} />
  </>
}

/** The headings of the columns. Screen readers skip them, because each row is a button that is read as a whole. */
function Headings({ view }: { view: View }): JSX.Element {
  return <div class="alert-headings" aria-hidden="true">
    <span>State</span>
    <span>Alert</span>
    <span class="value">Value and threshold</span>
    <span>Since</span>
    <span>{view.end === null && !view.from ? `Fired in the last ${duration(view.range)}` : 'Fired in this range'}</span>
  </div>
}

function NoAlerts({ rules, view }: { rules: number, view: View }): JSX.Element {
  const { scoped } = useSession()
  if (scoped) return <p>No alerts in your scope fired in this time range.</p>
  if (rules === 0) return <p>No alerting rules are configured. Click <i>New alert</i>, or add Prometheus rule files to the <code>rule-files</code> setting.</p>
  return <p>No alerts fired in the {view.end === null ? `last ${duration(view.range)}` : `${duration(view.range)} before ${time(view.end)}`}. {plural(rules, 'alerting rule is', 'alerting rules are')} configured.</p>
}

function Details({ alert: { state, labels, annotations, value, unit, began, from, hold, endedWithoutData: lackedData }, view, rules, children }: { alert: Alert, view: View, rules: Map<string, Placed[]>, children: ComponentChildren }): JSX.Element {
  return <>
    {hold && <p class="warning">{explainHold(hold, state)}</p>}
    {lackedData && <p class="warning">{endedWithoutData}</p>}
    <p><a href={base + alertPageLink(labels, began ?? view.end ?? serverNow(), serverNow(), from && teamOf(from))}>Open the alert's page</a> for its graph, history and delivery.</p>
    {from && began !== null && <p><a href={base + onsetChangesLink(labels, from, began, serverNow())}>What else changed?</a> <i>around {time(began)}, when this alert began</i></p>}
    {Object.entries(annotations).map(([name, text]) => <p key={name}><i>{name}:</i> <Prose text={text} /></p>)}
    <p><i>Labels:</i> <Marks labels={labels} names={Object.keys(labels)} /></p>
    {value !== null && <p><i>{hold ? 'Last value' : 'Value'}:</i> <span {...exactProps(value)}>{detailed(value, unit)}</span></p>}
    {from
      ? <p><i>Rule:</i> <Expression query={from.rule.query} since={began} series={seriesLabels(labels, from.rule)} ruleView={viewOfRule(from.group, from.rule.query)} />{' '}
          {(from.rule.duration ?? 0) > 0 && `for ${duration(from.rule.duration ?? 0)}, `}in group {from.group.name} ({from.group.file}) {from.group.stored && <OwnerBadge of={from.group.stored} />}</p>
      : <p>{candidatesOf(labels, rules).length > 0 ? 'Several teams have a rule with this name.' : 'The rule for this alert no longer exists.'}</p>}
    <FiringPeriods labels={labels} span={view} rules={rules} />
    {children}
  </>
}
