import type { JSX } from 'preact'
import { useEffect, useMemo, useRef } from 'preact/hooks'
import { base, go, useAddress, type Way } from '../address'
import { active, type Groups } from '../alerts/rules'
import { silencer } from '../alerts/silences'
import type { Objective } from '../alerts/slo'
import { useSilences } from '../cluster/health'
import { Page } from '../page'
import { PollStatus, usePolled, type Polled } from '../polled'
import { useSession } from '../session'
import { parseSpan, putSpan, useGrowth, type Span } from '../span'
import { FiringAlerts } from './alerts'
import { Dashboards, useDiscovery } from './dashboards'
import { isBuiltIn } from './discovery'
import { incidentsOf } from './incidents'
import { SilentSenders, useSilent } from './senders'
import { SLOsAtRisk } from './slos'
import { SendData, SomeMetrics, useArrivals } from './start'
import { alertSummary, sloSummary, targetSummary } from './summary'
import { TargetsDown, useTargetCounts } from './targets'
import { PolledTile, ServerTile } from './tiles'
import './style.css'

const defaultRange = 1800 // seconds
const sloRefresh = 15_000 // ms

function show(span: Span, way?: Way): void {
  const p = new URLSearchParams()
  putSpan(p, span)
  go(`?${p.toString()}`, way)
}

const isReliable = (p: Polled<unknown>): boolean => p.data !== null && p.error === '' && p.warnings.length === 0

const zoom = (span: Span): void => show(span, 'zoom')

/** The first screen: what needs attention, and live panels from the dashboards that have data. */
export function Overview(): JSX.Element {
  useEffect(() => { document.title = 'Overview – Strandline' }, [])
  const session = useSession()
  const span = parseSpan(useAddress().searchParams, defaultRange)
  useGrowth(span.from?.text)

  const rules = usePolled<Groups>('rules', { type: 'alert' })
  const silences = useSilences()
  const alerts = useMemo(() => active(rules.data?.groups ?? []), [rules.data])
  const incidents = useMemo(() => {
    const silencesOf = silencer(silences.data)
    return incidentsOf(alerts, labels => {
      const { by, partial } = silencesOf(labels)
      return by.length > 0 && !partial
    })
  }, [alerts, silences.data])

  const slos = usePolled<{ objectives: Objective[] }>('slo', {}, sloRefresh)
  const objectives = slos.data?.objectives ?? []
  const targets = useTargetCounts()
  const silent = useSilent()

  const arrivals = useArrivals()
  const dashboards = useDiscovery(span, String(arrivals?.isEmpty === true))
  const lacksDashboard = dashboards.data?.withData.every(isBuiltIn) === true

  const newest = useRef(0)
  const reportNewest = (t: number): void => { newest.current = Math.max(newest.current, t) }

  return <Page span={span} newest={session.live.unreachable ? newest.current : 0} go={to => show(to)}>
    <div class="overview">
      <h1 class="unseen">Overview</h1>
      <a class="query-box" href={`${base}graph`} aria-keyshortcuts="/">Enter a PromQL query <kbd>/</kbd></a>
      <div class="tiles">
        <PolledTile name="Alerts" to="alerts" source={rules} summary={alertSummary(alerts, rules.data?.groups.flatMap(g => g.rules) ?? [])} />
        <PolledTile name="SLOs" to="alerts?show=objectives" source={slos} summary={sloSummary(objectives)} />
        <PolledTile name="Targets" to="targets" source={isReliable(targets.polled) ? silent : targets.polled} summary={targetSummary(targets.down, targets.total, silent.data ?? { targets: 0, senders: [] })} />
        {!session.scoped && <ServerTile silences={silences} />}
      </div>
      <PollStatus on={rules} />
      {span.end !== null && <p class="note">The graphs show a fixed time range. The states of alerts, SLOs and targets are current.</p>}
      <SilentSenders of={silent} />
      <FiringAlerts incidents={incidents} span={span} zoom={zoom} />
      <div class="risks">
        <SLOsAtRisk objectives={objectives} status={<PollStatus on={slos} />} />
        {targets.down > 0 && <TargetsDown count={targets.down} />}
      </div>
      {arrivals?.isEmpty && <SendData />}
      {arrivals && arrivals.names.length > 0 && lacksDashboard && <SomeMetrics names={arrivals.names} />}
      <Dashboards found={dashboards.data} error={dashboards.error} span={span} zoom={zoom} reportNewest={reportNewest} />
    </div>
  </Page>
}
