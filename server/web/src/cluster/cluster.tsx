import type { JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { base, go, useAddress, type Way } from '../address'
import { plural, time } from '../format'
import { Page } from '../page'
import { ago } from '../parts'
import { Remarks, usePolled } from '../polled'
import { Nodes } from './nodes'
import { Quotas, useQuotas } from './quotas'
import { Costly, Running } from './running'
import { InForce, useVersion, type Runtime, type Settings } from './settings'
import { Moves, Shards } from './shards'
import { byNode, useOwn, type Status, type Vector } from './status'
import { troubles, type Health } from './troubles'

const minute = 60_000
const free = 'strandline_disk_free_bytes{job="strandline"}'
// From some hours on, one can tell where it leads.
const full = `min by (node) (${free} / -(deriv(${free}[1d]) < 0) and ${free} offset 6h)`

/** What is known of all servers, from the metrics that they store, and of this one from itself. */
function useHealth(me: string, reloaded: boolean): Health {
  const stored = (query: string): Map<string, number> => byNode(usePolled<Vector>('query', { query }, minute))
  const readOnly = stored('max by (node) (strandline_read_only{job="strandline"})')
  const damaged = stored('sum by (node) (strandline_blocks_quarantined{job="strandline"})')
  const withheld = stored('max by (node) (strandline_retention_withheld_samples{job="strandline"})')
  const own = useOwn(['strandline_read_only', 'strandline_blocks_quarantined', 'strandline_retention_withheld_samples'])
  readOnly.set(me, own('strandline_read_only'))
  damaged.set(me, own('strandline_blocks_quarantined'))
  withheld.set(me, own('strandline_retention_withheld_samples'))
  return { readOnly, damaged, withheld, quotas: useQuotas(), free: stored(`min by (node) (${free})`), full: stored(full), reloaded }
}

/** The cluster, or the one server that there is: what is wrong, how it fares, and what it does. */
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
  const wrong = troubles(health, status.data)
  return <Page>
    <Remarks on={settings} />
    <Remarks on={status} />
    {wrong.length > 0 && <ul class="troubles" aria-label="What is wrong">{wrong.map(t => <li key={t.what}>
      <b class="error">{t.what}</b> {t.remedy} {t.command && <code>{t.command}</code>} {t.manual && <a href={base + t.manual}>More in the manual</a>}
    </li>)}</ul>}
    {runtime && settings.data && <p class="note">
      {wrong.length === 0 && (status.data ? `All ${plural(status.data.nodes.length, 'node')} are well. ` : 'All is well. ')}
      {me !== '' && `This is ${me}: `}Strandline {version} on {runtime.hostname}, {plural(runtime.GOMAXPROCS, 'core')}, running for {ago(Date.parse(runtime.startTime) / 1000)}, since {time(Date.parse(runtime.startTime) / 1000)}.
    </p>}
    {settings.data && (me === '' || status.data) && <Nodes status={status.data} name={runtime?.hostname ?? ''} health={health} stores={settings.data['self-scrape-interval'] !== '0s'} />}
    {status.data && <Moves status={status.data} changed={status.again} />}
    <Running />
    {status.data && <Shards status={status.data} />}
    <Costly by={address.searchParams.get('by') ?? ''} order={by => show('by', by === 'time' ? '' : by)} />
    <Quotas quotas={health.quotas} />
    {settings.data && <InForce settings={settings.data} search={address.searchParams.get('settings') ?? ''} find={text => show('settings', text, 'typing')} />}
  </Page>
}
