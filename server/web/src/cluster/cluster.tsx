import type { JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { base, go, useAddress, type Way } from '../address'
import { plural, time } from '../format'
import { Page } from '../page'
import { ago } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { Nodes } from './nodes'
import { Quotas, useQuotas } from './quotas'
import { Retention } from './retention'
import { TopQueries, ActiveQueries } from './running'
import { LimitsAndSettings, useVersion, type Runtime, type Settings } from './settings'
import { Moves, Shards } from './shards'
import { byNode, useOwn, type Status, type Vector } from './status'
import { problems, type Health } from './problems'

const minute = 60_000
const free = 'strandline_disk_free_bytes{job="strandline"}'
// From some hours on, one can tell where it leads.
const full = `min by (node) (${free} / -(deriv(${free}[1d]) < 0) and ${free} offset 6h)`

/** What is known of all servers, from the metrics that they store, and of this one from itself. */
function useHealth(me: string, reloaded: boolean): Health {
  const stored = (query: string): Map<string, number> => byNode(usePolled<Vector>('query', { query }, minute))
  const readOnly = stored('max by (node) (strandline_read_only{job="strandline"})')
  const corrupt = stored('sum by (node) (strandline_blocks_quarantined{job="strandline"})')
  const withheld = stored('max by (node) (strandline_retention_withheld_samples{job="strandline"})')
  const own = useOwn(['strandline_read_only', 'strandline_blocks_quarantined', 'strandline_retention_withheld_samples'])
  readOnly.set(me, own('strandline_read_only'))
  corrupt.set(me, own('strandline_blocks_quarantined'))
  withheld.set(me, own('strandline_retention_withheld_samples'))
  return { readOnly, corrupt, withheld, quotas: useQuotas(), free: stored(`min by (node) (${free})`), full: stored(full), reloaded }
}

/** The status of the cluster or standalone server: problems, nodes, shards, queries and limits. */
export function Cluster(): JSX.Element {
  const address = useAddress()
  const show = (name: string, value: string, way?: Way): void => {
    const p = new URLSearchParams(address.searchParams)
    if (value === '') p.delete(name)
    else p.set(name, value)
    go(p.size === 0 ? 'cluster' : `cluster?${p.toString()}`, way)
  }
  useEffect(() => { document.title = 'Cluster – Strandline' }, [])
  const settings = usePolled<Settings>('status/flags', {}, minute)
  const runtime = usePolled<Runtime>('status/runtimeinfo', {}, minute / 4).data
  const version = useVersion()
  const me = settings.data?.['cluster-node'] ?? ''
  const status = usePolled<Status>(me === '' ? '' : 'cluster/status')
  const health = useHealth(me, runtime?.reloadConfigSuccess ?? true)
  const found = problems(health, status.data)
  return <Page>
    <PollStatus on={settings} />
    <PollStatus on={status} />
    {found.length > 0 && <ul class="problems" aria-label="Problems">{found.map(t => <li key={t.what}>
      <b class="error">{t.what}</b> {t.remedy} {t.command && <code>{t.command}</code>} {t.manual && <a href={base + t.manual}>Learn more</a>}
    </li>)}</ul>}
    {runtime && settings.data && <p class="note">
      {found.length === 0 && (status.data ? `${plural(status.data.nodes.length, 'node')}, all healthy. ` : 'The server is healthy. ')}
      {me !== '' && `Connected to ${me}: `}Strandline {version} on {runtime.hostname}, {plural(runtime.GOMAXPROCS, 'core')}, uptime {ago(Date.parse(runtime.startTime) / 1000)} (started {time(Date.parse(runtime.startTime) / 1000)}).
    </p>}
    {settings.data && (me === '' || status.data) && <Nodes status={status.data} name={runtime?.hostname ?? ''} health={health} stores={settings.data['self-scrape-interval'] !== '0s'} />}
    {status.data && <Moves status={status.data} changed={status.again} />}
    <ActiveQueries />
    {status.data && <Shards status={status.data} />}
    <TopQueries by={address.searchParams.get('by') ?? ''} order={by => show('by', by === 'time' ? '' : by)} />
    <Quotas quotas={health.quotas} />
    {settings.data && <Retention retention={settings.data['retention'] ?? ''} />}
    {settings.data && <LimitsAndSettings settings={settings.data} search={address.searchParams.get('settings') ?? ''} find={text => show('settings', text, 'typing')} />}
  </Page>
}
