import type { JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { base, go, useAddress, type Way } from '../address'
import { useVariant } from '../embedded'
import { plural, time } from '../format'
import { manualLink } from '../manual'
import { Page } from '../page'
import { ago, State } from '../parts'
import { PollStatus } from '../polled'
import { useSession } from '../session'
import { Budget } from './budget'
import { Differences } from './differences'
import { Problems, useServerHealth, useSilences } from './health'
import { Jobs } from './jobs'
import { Nodes, OtherNodes } from './nodes'
import { backupSummary } from './objectstore'
import { Quotas } from './quotas'
import { RemoteWrite } from './remotewrite'
import { Retention } from './retention'
import { TopQueries, ActiveQueries } from './running'
import type { Safety } from './safety'
import { LimitsAndSettings, useVersion } from './settings'
import { isStandby, Standby } from './standby'
import { Moves, Shards } from './shards'
import { SplitAdvice, SplitProgress } from './split'
import { Tokens } from './tokens'
import { Usage } from './usage'

type Show = (name: string, value: string, way?: Way) => void

/** The status of the cluster or standalone server. A user with a scope sees only queries. */
export function Cluster(): JSX.Element {
  const { scoped } = useSession()
  const address = useAddress()
  const show: Show = (name, value, way) => {
    const p = new URLSearchParams(address.searchParams)
    if (value === '') p.delete(name)
    else p.set(name, value)
    go(p.size === 0 ? 'cluster' : `cluster?${p.toString()}`, way)
  }
  useEffect(() => { document.title = `${scoped ? 'Queries' : 'Cluster'} – Strandline` }, [scoped])
  const top = <TopQueries by={address.searchParams.get('by') ?? ''} order={by => show('by', by === 'time' ? '' : by)} />
  return scoped ? <Page><ActiveQueries />{top}</Page> : <ServerStatus address={address} show={show} top={top} />
}

/** States whether the data is safe. The problems below it have the remedies. */
function Verdict({ of: { state, headline, detail, advisesBackup } }: { of: Safety }): JSX.Element {
  return <section class={`safety ${state}`} aria-label="Data safety">
    <h1><State is={state} word={headline} /></h1>
    <p>{detail} {advisesBackup && <>No automatic backup is configured. <a href={base + manualLink('backup')}>Set up backups</a></>}</p>
  </section>
}

/** The safety of the data, problems, nodes, shards, queries and limits. */
function ServerStatus({ address, show, top }: { address: URL, show: Show, top: JSX.Element }): JSX.Element {
  const { settings, runtime, status, pair, storesMetrics, ownSelector, health, found, safety, failedCheck } = useServerHealth(useSilences())
  const version = useVersion()
  const { full } = useVariant()
  const me = settings.data?.['cluster-node'] ?? ''
  const backup = backupSummary(health.objectStore)
  return <Page>
    <Verdict of={safety} />
    <PollStatus on={failedCheck ?? status} />
    {status.error !== '' && status.data && <OtherNodes status={status.data} />}
    <Problems found={found} />
    {runtime && settings.data && <p class="note">
      {me !== '' && `Connected to ${me}: `}Strandline {version} on {runtime.hostname}, {plural(runtime.GOMAXPROCS, 'core')}, uptime {ago(Date.parse(runtime.startTime) / 1000)} (started {time(Date.parse(runtime.startTime) / 1000)}).
    </p>}
    {pair && <Standby status={pair} />}
    {backup !== '' && <p class="note">{backup}</p>}
    {full && settings.data && (me === '' || status.data) && <Nodes status={status.data} stale={status.error !== ''} name={runtime?.hostname ?? ''} health={health} stores={storesMetrics} ownSelector={ownSelector} standby={isStandby(pair)} />}
    {status.data?.settingDifferences && <Differences differences={status.data.settingDifferences} />}
    <Moves status={status} />
    {status.data?.split && <SplitProgress split={status.data.split} />}
    {status.data?.split && status.data.recommendedShards !== undefined && <SplitAdvice shards={status.data.split.shards} recommended={status.data.recommendedShards} />}
    {settings.data && <RemoteWrite node={me} stores={storesMetrics} ownSelector={ownSelector} />}
    {status.data && <Shards status={status.data} />}
    {full && <Jobs />}
    <ActiveQueries />
    {top}
    <Budget />
    {full && <Usage />}
    <Quotas quotas={health.quotas} />
    {full && <Tokens />}
    {full && settings.data && <Retention retention={settings.data['retention'] ?? ''} />}
    {full && settings.data && <LimitsAndSettings settings={settings.data} search={address.searchParams.get('settings') ?? ''} find={text => show('settings', text, 'typing')} />}
  </Page>
}
