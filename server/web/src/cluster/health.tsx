import type { JSX } from 'preact'
import { base } from '../address'
import type { Silences } from '../alerts/silences'
import { serverNow } from '../clock'
import { useVariant } from '../embedded'
import { useOwnSelector } from '../ownseries'
import { usePolled, type Polled } from '../polled'
import { number } from '../result'
import type { TargetList } from '../targets/model'
import { failureCounters, increases, losses, type Sample } from './losses'
import { problems, type Health } from './problems'
import { useQuotas } from './quotas'
import { safetyOf, type Safety } from './safety'
import type { Runtime, Settings } from './settings'
import { isStandby, type StandbyStatus } from './standby'
import { byNode, type Family, type Problem, type Status, type Vector } from './status'

const minute = 60_000
// A prediction requires several hours of history.
const untilFull = (free: string): string => `min by (node) (${free} / -(deriv(${free}[1d]) < 0) and ${free} offset 6h)`

const gauges = {
  readOnly: 'strandline_read_only', corrupt: 'strandline_blocks_quarantined', withheld: 'strandline_retention_withheld_samples',
  backupSucceeded: 'strandline_backup_last_successful', corruptWAL: 'strandline_log_damaged_total',
  recoveryPointAge: 'strandline_backup_recovery_point_age_seconds', restorable: 'strandline_backup_restorable', uploadsFailing: 'strandline_object_store_failing',
}
const lossMinutes = 15 // how long a failure remains listed
export const selector = (names: string[], ownSelector: string): string => `{__name__=~"${names.join('|')}",${ownSelector}}`

export const storedSamples = ({ data }: Polled<Vector>): Sample[] => data?.result.map(r => ({ labels: r.metric, value: number(r.value[1]) })) ?? []

export const ownSamples = (families: Family[], node: string): Sample[] => families.flatMap(f => (f.metric ?? []).map(m => ({
  labels: { ...Object.fromEntries((m.label ?? []).map(l => [l.name, l.value])), __name__: f.name, node }, value: (m.gauge ?? m.counter)?.value ?? 0,
})))

export const useSilences = (): Polled<Silences> => usePolled<Silences>('silences', {}, 10_000)

export interface ServerHealth {
  settings: Polled<Settings>
  runtime: Runtime | null
  status: Polled<Status>
  pair: StandbyStatus | null
  storesMetrics: boolean // the nodes store their own metrics
  ownSelector: string // see useOwnSelector
  health: Health
  found: Problem[]
  safety: Safety
  failedCheck: Polled<unknown> | undefined // a failed or late check without which the state of the data is unknown
}

/**
 * Checks the health of all nodes. It uses the metrics that they store, and also reads those of the
 * connected node directly, because a failure can prevent them from being stored.
 */
export function useServerHealth(silences: Polled<Silences>): ServerHealth {
  const settings = usePolled<Settings>('status/flags', {}, minute)
  const runtime = usePolled<Runtime>('status/runtimeinfo', {}, minute / 4)
  const me = settings.data?.['cluster-node'] ?? ''
  const status = usePolled<Status>(me === '' ? '' : 'cluster/status')
  const { full: hasStandby, embedded } = useVariant()
  const pair = usePolled<StandbyStatus>(hasStandby ? 'status/standby' : '')
  const ownSelector = useOwnSelector()
  const storedQuery = isStandby(pair.data) || ownSelector === '' ? '' : 'query' // The metrics that a standby stores are those of its primary.
  const names = [...Object.values(gauges), ...failureCounters]
  const own = usePolled<Family[]>('status/self_metrics', { metric_name_pattern: names.join('|') })
  const failures = selector(failureCounters, ownSelector)
  const free = `strandline_disk_free_bytes{${ownSelector}}`
  const now = usePolled<Vector>(storedQuery, { query: `${failures} > 0 or on (__name__) ${selector(Object.values(gauges), ownSelector)}` }, minute / 4)
  const before = usePolled<Vector>(storedQuery, { query: `${failures} offset ${lossMinutes}m > 0` }, minute / 4)
  const notifications = usePolled<{ text: string }[]>('notifications', {}, minute / 4)
  const targets = usePolled<TargetList>('targets', { state: 'active' }, minute / 4)

  const local = ownSamples(own.data ?? [], me)
  const isRemote = (s: Sample): boolean => (s.labels.node ?? '') !== me
  const latest = [...local, ...storedSamples(now).filter(isRemote)]
  const gauge = (name: string): Map<string, number> => {
    const sums = new Map<string, number>()
    for (const { labels: { __name__, node = '' }, value } of latest) if (__name__ === name) sums.set(node, value + (sums.get(node) ?? 0))
    return sums
  }
  const storesMetrics = settings.data?.['self-scrape-interval'] !== '0s' && !isStandby(pair.data)
  // Without stored values from the start of the period, only the totals since startup are known.
  const useTotals = !storesMetrics || serverNow() * 1000 - Date.parse(runtime.data?.startTime ?? '') < lossMinutes * minute
  const recent = before.data ? increases(storedSamples(now), storedSamples(before)) : []
  const texts = notifications.data?.map(n => n.text) ?? []
  const health: Health = {
    // A node with a full disk cannot store its metrics.
    readOnly: new Map([...gauge(gauges.readOnly), ...status.data?.nodes.filter(n => n.diskFull).map(n => [n.name, 1] as const) ?? []]),
    corrupt: gauge(gauges.corrupt), withheld: gauge(gauges.withheld),
    backupSucceeded: gauge(gauges.backupSucceeded), corruptWAL: gauge(gauges.corruptWAL),
    objectStore: {
      age: gauge(gauges.recoveryPointAge), restorable: gauge(gauges.restorable), failing: gauge(gauges.uploadsFailing),
      node: me, notifications: texts,
    },
    unreachable: silences.data?.alertmanagers.filter(m => m.unreachable) ?? [],
    losses: [...useTotals ? losses(local, 'since startup') : [], ...losses(useTotals ? recent.filter(isRemote) : recent, `in the last ${lossMinutes} minutes`)],
    notifications: texts,
    targets: targets.data?.activeTargets ?? [],
    quotas: useQuotas(ownSelector),
    free: byNode(usePolled<Vector>(storedQuery, { query: `min by (node) (${free})` }, minute)),
    full: byNode(usePolled<Vector>(storedQuery, { query: untilFull(free) }, minute)),
    reloaded: runtime.data?.reloadConfigSuccess ?? true,
  }
  const checks = [settings, runtime, own, ...embedded ? [] : [pair], silences, targets, ...isStandby(pair.data) ? [] : [now, before]]
  const found = problems(health, status.data)
  const failed = checks.find(c => c.error !== '')
  if (failed) found.push({ what: 'Some health checks failed, so there may be other problems.', remedy: failed.error })

  const essential = [...me === '' ? [] : [status], own, settings]
  const failedCheck = essential.find(c => c.error !== '')
  const safety = safetyOf({
    health,
    status: status.data,
    problems: found.length,
    checks: failedCheck ? 'failed' : [...essential, ...checks].every(c => c.data !== null || c.error !== '') ? 'done' : 'running',
    hasPeerMetrics: storesMetrics && now.data !== null && now.error === '',
    needsBackup: settings.data?.['backup-dir'] === '' && health.objectStore.age.size === 0 && pair.data?.peerURL === undefined,
  })
  return { settings, runtime: runtime.data, status, pair: pair.data, storesMetrics, ownSelector, health, found, safety, failedCheck }
}

export function Problems({ found }: { found: Problem[] }): JSX.Element | null {
  return found.length === 0 ? null : <ul class="problems" aria-label="Problems">{found.map(t => <li key={t.what}>
    <b class="error">{t.what}</b> {t.remedy} {t.command && <code>{t.command}</code>} {t.view && <a href={base + t.view.to}>{t.view.name}</a>} {t.manual && <a href={base + t.manual}>Learn more</a>}
  </li>)}</ul>
}
