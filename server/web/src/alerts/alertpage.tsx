import type { JSX } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import { base } from '../address'
import { onsetSpan } from '../changerows'
import { serverNow } from '../clock'
import { exactProps } from '../copy'
import { duration, plural, time } from '../format'
import { conditions, type Condition } from '../incident'
import { Expression, Prose, Since, State } from '../parts'
import { PollStatus, usePolled, type Polled } from '../polled'
import type { Labels } from '../result'
import { InRuleView, viewOfRule, ViewNote } from '../ruleview'
import { useSession } from '../session'
import type { Span } from '../span'
import { changesLink, parseAlertLabels } from './alertlink'
import { Delivery } from './delivery'
import { Strip, useAlertHistory } from './history'
import { endedWithoutData, explainHold } from './hold'
import { HoldBadge, NoDataBadge } from './holdbadge'
import { OwnerBadge } from './owner'
import { LabelList, PairList } from './pairs'
import { usePastAnnotations } from './pastannotations'
import { QueryGraph } from './querygraph'
import { NobodyNotified, webhookRemedy, WebhookStatus } from './receivers'
import { active, alerting, candidatesOf, idOf, ruleOf, seriesLabels, teamOf, type Alert, type Groups, type Placed } from './rules'
import { AlertSilences } from './silenceform'
import { silencer, type Silences } from './silences'
import { sloKey, type Show, type View } from './state'
import { valueText } from './value'

interface Props { view: View, show: Show, silences: Polled<Silences> }

/** The page of one alert. It leads with what a paged user needs: the state, the runbook, the silence button and the graph. */
export function AlertPage(props: Props): JSX.Element {
  const labels = useMemo(() => parseAlertLabels(props.view.alert), [props.view.alert])
  if (!labels?.alertname) return <p class="error" role="alert">This link does not identify an alert. It may be truncated. <a href={`${base}alerts`}>Show all alerts</a></p>
  return <Contents {...props} labels={labels} name={labels.alertname} />
}

function Contents({ view, show, silences, labels, name }: Props & { labels: Labels, name: string }): JSX.Element {
  useEffect(() => { document.title = `${name} – Strandline` }, [name])
  const session = useSession()
  const polled = usePolled<Groups>('rules', { type: 'alert' })
  const rules = useMemo(() => alerting(polled.data?.groups ?? []), [polled.data])
  const all = useMemo(() => active(polled.data?.groups ?? []), [polled.data])
  const id = idOf(labels)
  const alert = all.find(a => a.id === id)
  const from = alert?.from ?? ruleOf(labels, rules, view.owner, view.expr)
  const owners = from ? [] : [...new Set(candidatesOf(labels, rules, view.owner).map(teamOf))]
  const history = useAlertHistory(labels, view, rules)
  const silenced = useMemo(() => silencer(silences.data)(labels), [silences.data, labels])

  const query = from?.rule.query ?? view.expr
  const ruleView = from ? viewOfRule(from.group, query) : JSON.stringify({ kind: 'groups', team: view.owner ?? undefined, draft: true })
  const isLoading = !polled.data && polled.error === ''
  const graphed = useMemo(() => query === '' || isLoading ? [] : conditions(query), [query, isLoading])
  const series = from ? seriesLabels(labels, from.rule) : labels
  const lastPeriod = history.list.at(-1)
  const lackedData = !alert && lastPeriod?.endedWithoutData === true
  const began = alert?.began ?? (lastPeriod ? lastPeriod.from - (from?.rule.duration ?? 0) : null)
  const past = usePastAnnotations(labels, from?.rule, ruleView, !alert && lastPeriod ? lastPeriod.from + 1 : null) // from is rounded down
  const annotations = alert?.annotations ?? past
  const runbook = [annotations.runbook_url, annotations.runbook].find(url => /^https?:\/\/\S+$/.test(url ?? ''))
  const slo = name.startsWith('SLO') && from?.group.file === 'slo' && labels.slo ? sloKey({ name: labels.slo, stored: from.group.stored }) : ''
  const managers = silences.data?.alertmanagers

  return <article class="detail-page">
    <div class="alert-top">
      <div class="detail-head">
        <h1>{name}</h1>
        {polled.data && <Status alert={alert} from={from} isCurrent={polled.error === '' && polled.warnings.length === 0} />}
        {lackedData && <NoDataBadge />}
        {from?.group.stored && <OwnerBadge of={from.group.stored} />}
        {silenced.by.length > 0 && <span class="badge">{silenced.partial ? 'partly silenced' : 'silenced'}</span>}
      </div>
      {annotations.summary && <p class="summary"><Prose text={annotations.summary} /></p>}
      <LabelList of={labels} />
      <PollStatus on={polled} />
      {alert?.hold && <p class="warning">{explainHold(alert.hold, alert.state)}</p>}
      {lackedData && <p class="warning">{endedWithoutData}</p>}
      {from?.rule.lastError && <p class="error">The rule is failing: {from.rule.lastError}</p>}
      {owners.length > 0 && <p class="note warning">Several teams have a rule named {name}. Show that of{' '}
        {owners.map(owner => <button key={owner} onClick={() => show({ owner })}>{owner === '' ? 'the operator' : `team ${session.teamName(owner)}`}</button>)}
      </p>}
      {polled.data && !from && owners.length === 0 && <p class="note warning">No rule named {name} is listed. It may have been deleted or paused, or be outside your scope.</p>}
      {runbook && <a class="runbook" href={runbook} target="_blank" rel="noreferrer">Open runbook</a>}
      <AlertSilences labels={labels} active={all} silenced={silenced} silences={silences} />
    </div>
    {graphed.length > 0 && <InRuleView value={ruleView}><div>
      <p class="condition">
        <Expression query={query} since={lastPeriod?.from ?? alert?.began ?? null} series={series} ruleView={ruleView} />
        {(from?.rule.duration ?? 0) > 0 && ` for ${duration(from?.rule.duration ?? 0)}`} <ViewNote />
      </p>
      {history.error}
      <QueryGraph queries={graphed.map(c => c.expr)} limits={graphed.map(c => c.limit)} span={view} go={span => show({ ...span, from: span.from }, 'zoom')} series={series} periods={history.list} />
      <OtherChanges began={began} span={view} graphed={graphed} series={series} ruleView={ruleView} />
    </div></InRuleView>}
    <div class="detail-columns">
      <section>
        <h2>Annotations and rule</h2>
        <PairList of={annotations} />
        {slo !== '' && <p><a href={`${base}alerts?show=objectives&open=${encodeURIComponent(slo)}`}>View SLO</a> <i>for its error budget and incidents</i></p>}
        {from && <p><a href={`${base}alerts?show=rules&search=${encodeURIComponent(`${name} ${teamOf(from)}`.trim())}`}>View rule</a> <i>in group {from.group.name} ({from.group.file})</i></p>}
      </section>
      <section>
        <h2>Notifications</h2>
        {from?.rule.webhook && <WebhookStatus of={from.rule.webhook} />}
        <PollStatus on={silences} />
        {managers?.length === 0 ? <>
          {from && !from.rule.webhook && <NobodyNotified remedy={webhookRemedy(from.group)} />}
          <p class="note">Without an Alertmanager, this alert cannot be silenced.</p>
        </>
          : alert?.state === 'firing' ? <Delivery labels={labels} silences={silenced.by.length} />
            : polled.data && <p class="note">The delivery to Alertmanager is shown only while the alert is firing.</p>}
      </section>
      <WeekHistory labels={labels} rules={rules} />
    </div>
  </article>
}

/** Shows the current state. An alert that is not listed counts as not firing only if its rule is evaluated successfully. */
function Status({ alert, from, isCurrent }: { alert: Alert | undefined, from: Placed | null, isCurrent: boolean }): JSX.Element {
  if (alert) {
    return <>
      <State is={alert.state} />
      {alert.hold && <HoldBadge hold={alert.hold} state={alert.state} />}
      {alert.value !== null && <span>{alert.hold ? 'Last value' : 'Value'} <b {...exactProps(alert.value)}>{valueText(alert.value, alert.unit)}</b></span>}
      <span>Active since <Since t={alert.began} /></span>
    </>
  }
  const isKnown = isCurrent && from?.rule.health === 'ok' && from.rule.state !== 'unknown'
  return isKnown ? <State is="over" word="not firing" /> : <State is="unknown" word="state unknown" />
}

interface OtherChangesProps { began: number | null, span: Span, graphed: Condition[], series: Labels, ruleView: string }

/** Links to the changes around the time when the alert's condition began to hold or, if that is unknown, in the range of the graph. */
function OtherChanges({ began, span, graphed, series, ruleView }: OtherChangesProps): JSX.Element {
  const now = serverNow()
  const range = began === null ? { range: span.range, end: span.end ?? Math.floor(now) } : onsetSpan(began, now)
  const link = changesLink(range, graphed, series, ruleView)
  return <p class="other-changes"><a href={base + link}>What else changed?</a> {began !== null && <i>around {time(began)}, when this alert began</i>}</p>
}

const week: Span = { range: 7 * 86400, end: null }
const maxPeriods = 10

/** Lists when an alert fired in the last seven days. */
function WeekHistory({ labels, rules }: { labels: Labels, rules: Map<string, Placed[]> }): JSX.Element {
  const history = useAlertHistory(labels, week, rules)
  const { list, loaded, end } = history
  return <section class="alert-history">
    <h2>History</h2>
    {history.error}
    {loaded && <>
      <p>{list.length === 0 ? 'No firing is recorded' : `Fired ${list.length === 1 ? 'once' : plural(list.length, 'time')}`} in the last 7 days.</p>
      <Strip history={history} list={list} />
      <ul>{list.toReversed().slice(0, maxPeriods).map(p => <li key={p.from}>
        <time dateTime={new Date(p.from * 1000).toISOString()}>{time(p.from)}</time> {p.to >= end ? 'until now' : `for ${duration(p.to - p.from)}`} {p.endedWithoutData && <NoDataBadge />}
      </li>)}</ul>
      {list.length > maxPeriods && <p class="note">Showing the latest {maxPeriods}.</p>}
    </>}
  </section>
}
