import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { base } from '../address'
import { alertPageLink, onsetChangesLink } from '../alerts/alertlink'
import { AlertValue } from '../alerts/alertvalue'
import { HoldBadge } from '../alerts/holdbadge'
import { QueryGraph } from '../alerts/querygraph'
import { seriesLabels, summaryOf, teamOf } from '../alerts/rules'
import { serverNow } from '../clock'
import { plural } from '../format'
import { conditions, type Condition } from '../incident'
import { Marks, Prose, Since, State } from '../parts'
import { InRuleView, viewOfRule } from '../ruleview'
import { useSession } from '../session'
import type { Span } from '../span'
import { affordableGraph, type Incident } from './incidents'
import { useLoadedIn } from './loaded'

const maxGraphs = 4
const maxListed = 10 // rules
const costRefresh = 300_000 // ms

interface Props { span: Span, zoom: (span: Span) => void }

const keyOf = ({ from: { group, rule } }: Incident): string => JSON.stringify([group.file, group.name, group.stored, rule.name, rule.query, rule.labels])

/** Shows the rules that have firing alerts, and graphs the most urgent ones. */
export function FiringAlerts({ incidents, ...props }: Props & { incidents: Incident[] }): JSX.Element | null {
  if (incidents.length === 0) return null

  const omitted = incidents.length - maxListed
  return <section aria-label="Firing alerts">
    <div class="section-head">
      <h2>Firing alerts</h2>
      <a href={`${base}alerts`}>All alerts{omitted > 0 && ` (${plural(omitted, 'more rule')} firing)`}</a>
    </div>
    <div class="cards">{incidents.slice(0, maxListed).map((incident, i) => <Card key={keyOf(incident)} incident={incident} graphed={i < maxGraphs} {...props} />)}</div>
  </section>
}

function Card({ incident, graphed, span, zoom }: Props & { incident: Incident, graphed: boolean }): JSX.Element {
  const { from, lead, others, silenced } = incident
  const { rule, group } = from
  const now = serverNow()
  const began = lead.began ?? now
  const series = seriesLabels(lead.labels, rule)
  const ruleView = viewOfRule(group, rule.query)
  const summary = summaryOf(lead)

  const page = base + alertPageLink(lead.labels, began, now, teamOf(from))
  const changes = base + onsetChangesLink(lead.labels, from, began, now)
  const list = `${base}alerts?${new URLSearchParams({ search: `alertname=${JSON.stringify(rule.name)}`, state: 'firing' }).toString()}`

  return <article class="card" aria-label={rule.name}>
    <div class="card-head">
      <h3><a href={page}>{rule.name}</a></h3>
      <State is="firing" word={lead.labels.severity ?? 'firing'} />
      {silenced && <span class="badge">silenced</span>}
      {lead.hold && <HoldBadge hold={lead.hold} state={lead.state} />}
      <AlertValue of={lead} />
    </div>
    {summary !== '' && <p><Prose text={summary} /></p>}
    <p class="card-facts"><Marks labels={series} names={Object.keys(series)} /> <span><i>since</i> <Since t={lead.began} /></span></p>
    {graphed && <InRuleView value={ruleView}><AlertGraph key={lead.id} incident={incident} span={span} zoom={zoom} /></InRuleView>}
    <p class="card-links">
      <a href={page}>Open alert</a>
      <a href={changes}>What else changed?</a>
      {others.length > 0 && <a href={list}>{plural(others.length, 'more alert')} of this rule</a>}
    </p>
  </article>
}

/** Graphs the conditions of an alert. If that is expensive, it waits for a click. */
function AlertGraph({ incident, span, zoom }: Props & { incident: Incident }): JSX.Element {
  const { server } = useSession()
  const { from: { rule }, lead } = incident
  const [requested, request] = useState(false)
  const { data: value, error } = useLoadedIn<Condition[]>({
    load: (period, signal) => affordableGraph(server, incident, period, signal),
    pause: () => costRefresh,
  }, span, '')

  const graphed = requested ? conditions(rule.query) : value ?? []
  if (graphed.length === 0) {
    if (!value && error === '') return <p class="no-graph note">Loading…</p>
    return <p class="no-graph note">{error || 'The query of this alert reads many series or a long range.'} <button onClick={() => request(true)}>Show graph</button></p>
  }

  const firing = { from: (lead.began ?? serverNow()) + (rule.duration ?? 0), to: Infinity }
  return <QueryGraph queries={graphed.map(c => c.expr)} limits={graphed.map(c => c.limit)} span={span} go={zoom} series={seriesLabels(lead.labels, rule)} periods={[firing]} hideLegend />
}
