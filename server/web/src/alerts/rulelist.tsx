import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { base } from '../address'
import { duration, short } from '../format'
import { labelFilter } from '../labelfilter'
import { PollStatus, usePolled } from '../polled'
import { Rows } from '../rows'
import { viewOfRule } from '../ruleview'
import { ago, Choice, Expression, Marks, Prose, QueryAnnotations, State } from '../parts'
import { BackfillRule, targetOwner } from './backfill'
import { OwnerBadge } from './owner'
import { NobodyNotified, webhookRemedy, WebhookStatus } from './receivers'
import { lateInputText, type Group, type Groups, type Placed, type Rule } from './rules'
import { linkTo, type Show, type View } from './state'
import { useStoredRules } from './storedrules'

const stateOf = (r: Rule): string => r.health === 'err' ? 'failing' : r.type === 'recording' ? 'recording' : r.state ?? 'inactive'
const problemOf = (r: Rule): string | undefined => r.lastError ?? (r.webhook?.lastError && `Webhook is failing: ${r.webhook.lastError}`)
const states = ['failing', 'firing', 'pending', 'inactive', 'recording']

/** A line of the list: a rule, or the head of the group that it is evaluated with. */
type Line = { key: string } & (Placed | { group: Group, rule: null })

function linesOf(groups: Group[], matches: (p: Placed) => boolean): Line[] {
  return groups.flatMap((group): Line[] => {
    const key = `${group.file} ${group.name}${group.stored ? ` ${group.stored.team}/${group.stored.tenant ?? ''}` : ''}`

    // A key must not depend on the position, or deleting an open rule would open the next one.
    const occurrences = new Map<string, number>()
    const rules = group.rules.flatMap(rule => {
      const occurrence = occurrences.get(rule.name) ?? 0
      occurrences.set(rule.name, occurrence + 1)
      return matches({ rule, group }) ? [{ key: `${key} ${rule.name} ${occurrence}`, rule, group }] : []
    })
    return rules.length === 0 ? [] : [{ key, group, rule: null }, ...rules]
  })
}

/** Lists all rules by group. */
export function RuleList({ view, show, lacksAlertmanager }: { view: View, show: Show, lacksAlertmanager: boolean }): JSX.Element {
  const polled = usePolled<Groups>('rules', { exclude_alerts: 'true' })
  const groups = polled.data?.groups ?? []
  const stored = useStoredRules(polled.again, view.creating)
  const counts = useMemo(() => {
    const all = groups.flatMap(g => g.rules.map(stateOf))
    return states.map(name => ({ name, count: all.filter(s => s === name).length })).filter(c => c.count > 0 || c.name === view.state)
  }, [polled.data, view.state])
  const lines = useMemo(() => {
    const has = labelFilter(view.search)
    return linesOf(groups, ({ rule, group }) => (view.state === '' || stateOf(rule) === view.state) && has(rule.labels ?? {}, rule.name, rule.query, group.name, group.file, group.stored?.team ?? '', group.stored?.tenant ?? ''))
  }, [polled.data, view.search, view.state])

  const draw = ({ key, group, rule }: Line, open: boolean): JSX.Element => rule === null
    ? <div class="row group" tabIndex={-1}>
        <span class="name"><b>{group.name}</b> <i>{group.file}</i> {group.stored && <OwnerBadge of={group.stored} />}</span>
        {group.stored && stored.find(group.stored)?.error ? <span class="error">Not evaluated</span> : <GroupTiming group={group} />}
      </div>
    : <button class="row rule" aria-expanded={open} onClick={() => show({ open: open ? '' : key })}>
        {rule.type === 'recording' && rule.health !== 'err' ? <span class="is">recording</span> : <State is={stateOf(rule)} />}
        <span class="name"><b>{rule.name}</b> {problemOf(rule) ? <span class="error">{problemOf(rule)}</span> : <code>{rule.query}</code>}</span>
        <span class="value" title="Duration of the last evaluation">{short(rule.evaluationTime, 'seconds')}</span>
      </button>

  return <>
    <PollStatus on={polled} />
    {stored.status}
    {groups.length > 0 && <div class="filters">
      <input type="search" aria-label="Search rules" placeholder="Filter by text or label=value" value={view.search} onInput={e => show({ search: e.currentTarget.value }, 'typing')} />
      <Choice label="State" of={counts} chosen={view.state} choose={state => show({ state })} />
    </div>}
    {polled.data && groups.length === 0 && <p>No rules are evaluated. <a href={base + linkTo({ ...view, creating: true })}>Create an alert</a>, or add Prometheus rule files to the <code>rule-files</code> setting.</p>}
    {groups.length > 0 && lines.length === 0 && <p class="note">No rules match the filter. <button onClick={() => show({ search: '', state: '' })}>Show all</button></p>}
    <Rows label="Rules" rows={lines} keyOf={l => l.key} draw={draw} open={view.open} details={l => l.rule === null ? <></> : <>
      <Details rule={l.rule} group={l.group} view={view} />
      {l.rule.webhook ? <WebhookStatus of={l.rule.webhook} /> : l.rule.type === 'alerting' && lacksAlertmanager && <NobodyNotified remedy={webhookRemedy(l.group)} />}
      {l.rule.type === 'recording' && <BackfillRule key={l.rule.query} target={{ rule: l.rule.name, group: l.group.name, file: l.group.file, ...targetOwner(l.group.stored) }} isStored={l.group.stored !== undefined} />}
      {l.group.stored?.kind === 'groups' && stored.actions(l.group.stored, l.group.rules.indexOf(l.rule), l.rule)}
    </>} />
    {stored.deleted}
  </>
}

/** Shows the evaluation interval of a group, and whether evaluations finish within it. */
function GroupTiming({ group }: { group: Group }): JSX.Element {
  const { interval, evaluationTime, lastEvaluation } = group
  const last = Date.parse(lastEvaluation) / 1000
  if (last <= 0) return <span>Interval {duration(interval)}, not evaluated yet{lateInputText(group)}</span>
  const late = evaluationTime > interval
  return <span class={late ? 'warning' : ''}>
    Interval {duration(interval)}, last run {ago(last)} ago, took {short(evaluationTime, 'seconds')}{late && ' (too slow, evaluations are being skipped)'}
    {lateInputText(group)}
  </span>
}

function Details({ rule, group, view }: Placed & { view: View }): JSX.Element {
  return <>
    {rule.lastError && <p class="error">{rule.lastError}</p>}
    <QueryAnnotations of={rule} />
    <p><Expression query={rule.query} ruleView={viewOfRule(group, rule.query)} /></p>
    {(rule.duration ?? 0) > 0 && <p><i>For:</i> {duration(rule.duration ?? 0)}</p>}
    {(rule.keepFiringFor ?? 0) > 0 && <p><i>Keep firing for:</i> {duration(rule.keepFiringFor ?? 0)}</p>}
    {Object.keys(rule.labels ?? {}).length > 0 && <p><i>Labels:</i> <Marks labels={rule.labels ?? {}} names={Object.keys(rule.labels ?? {})} /></p>}
    {Object.entries(rule.annotations ?? {}).map(([name, text]) => <p key={name}><i>{name}:</i> {text.includes('{{') ? text : <Prose text={text} />}</p>)}
    {rule.type === 'alerting' && <p><a href={base + linkTo({ ...view, tab: 'alerts', search: `alertname=${JSON.stringify(rule.name)}`, state: '', open: '' })}>View alerts from this rule</a></p>}
    {rule.type === 'recording' && <p><i>Recorded series:</i> <Expression query={rule.name} ruleView={viewOfRule(group, rule.name)} /></p>}
  </>
}
