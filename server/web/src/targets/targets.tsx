import type { JSX } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import { base, go, useAddress, type Way } from '../address'
import { useVariant } from '../embedded'
import { plural, short } from '../format'
import { manualLink } from '../manual'
import { Page } from '../page'
import { ago, Choice, Marks, State } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { Rows } from '../rows'
import { useSession } from '../session'
import { Details } from './details'
import { addressOf, isActive, linesOf, poolsOf, stateOf, states, type Filters, type Line, type Pool, type Target, type TargetList } from './model'
import { Objects, type KubernetesObject } from './objects'
import './style.css'

const slowRefresh = 30_000 // ms; pools and dropped targets rarely change

/** The scrape pools and their targets. */
export function Targets(): JSX.Element {
  useEffect(() => { document.title = 'Targets – Strandline' }, [])
  const { scoped } = useSession()
  const { full, embedded } = useVariant()
  const names = usePolled<{ scrapePools: string[] }>('scrape_pools', {}, slowRefresh)
  const active = usePolled<TargetList>('targets', { state: 'active' })
  const dropped = usePolled<TargetList>(scoped ? '' : 'targets', { state: 'dropped' }, slowRefresh)
  const kubernetes = usePolled<KubernetesObject[]>(full && !scoped ? 'kubernetes/objects' : '')
  const objects = kubernetes.data ?? []
  const pools = useMemo(() => poolsOf(names.data?.scrapePools ?? [], active.data?.activeTargets ?? [], dropped.data), [names.data, active.data, dropped.data])
  return <Page>
    <PollStatus on={[active, names, dropped, kubernetes].find(p => p.error !== '') ?? active} />
    {objects.length > 0 && <Objects objects={objects} />}
    {active.data && pools.length > 0 && <List pools={pools} />}
    {embedded && <p>This embedded server scrapes no targets. It stores the metrics of its program, and accepts remote write.</p>}
    {full && active.data && names.data && pools.length === 0 && objects.length === 0 && (scoped ? <p>No scrape targets are in your scope.</p> : <NotConfigured />)}
  </Page>
}

function NotConfigured(): JSX.Element {
  return <section class="no-targets">
    <p>This server has no scrape jobs. To scrape an exporter, restart the server with its address:</p>
    <pre>strandline serve --scrape localhost:9100</pre>
    <p>Or use the scrape jobs of an existing Prometheus configuration:</p>
    <pre>strandline serve --scrape-config prometheus.yml</pre>
    <p>Targets that Prometheus or an agent scrapes for this server are not listed here. To check them, <a href={`${base}graph?g0.expr=up&g0.tab=table`}>query <code>up</code></a>.
      See <a href={base + manualLink('scraping')}>scraping</a> in the manual.</p>
  </section>
}

function List({ pools }: { pools: Pool[] }): JSX.Element {
  const params = useAddress().searchParams
  const [search = '', health = '', pool = '', open = ''] = ['search', 'health', 'pool', 'open'].map(name => params.get(name) ?? '')
  const show = (change: Partial<Filters & { open: string }>, way?: Way): void => {
    const next = new URLSearchParams(Object.entries({ search, health, pool, open, ...change }).filter(([, value]) => value !== ''))
    go(next.size === 0 ? 'targets' : `targets?${next.toString()}`, way)
  }
  const lines = useMemo(() => linesOf(pools, { search, health, pool }), [pools, search, health, pool])
  const counts = useMemo(() => {
    const selected = pools.filter(p => pool === '' || p.name === pool)
    const all = selected.flatMap(p => p.active.map(stateOf))
    const dropped = selected.reduce((sum, p) => sum + p.droppedCount, 0)
    return states.map(name => ({ name, count: name === 'dropped' ? dropped : all.filter(s => s === name).length })).filter(c => c.count > 0 || c.name === health)
  }, [pools, pool, health])
  const draw = ({ key, pool, target }: Line, expanded: boolean): JSX.Element => target
    ? <button class="row target" aria-expanded={expanded} onClick={() => show({ open: expanded ? '' : key })}><TargetRow target={target} /></button>
    : <div class="row group" tabIndex={-1}><PoolRow pool={pool} /></div>
  return <>
    <div class="filters">
      <input type="search" aria-label="Search targets" placeholder="Filter by text or label=value" value={search} onInput={e => show({ search: e.currentTarget.value }, 'typing')} />
      {(pools.length > 1 || pool !== '') && <select aria-label="Scrape pool" value={pool} onChange={e => show({ pool: e.currentTarget.value })}>
        <option value="">All pools</option>
        {pools.map(p => p.name).sort().map(name => <option key={name} value={name}>{name}</option>)}
      </select>}
      <Choice label="Health" of={counts} chosen={health} choose={state => show({ health: state })} />
    </div>
    {lines.length === 0 && <p class="note">No targets match the filter. <button onClick={() => show({ search: '', health: '', pool: '' })}>Show all</button></p>}
    <Rows label="Targets" rows={lines} keyOf={l => l.key} draw={draw} open={open} details={l => l.target ? <Details target={l.target} /> : <></>} />
  </>
}

function PoolRow({ pool: { name, active, dropped, droppedCount } }: { pool: Pool }): JSX.Element {
  const up = active.filter(t => t.health === 'up').length
  const parts = [
    active.length > 0 ? `${up.toLocaleString('en')} of ${plural(active.length, 'target')} up` : droppedCount > 0 ? 'No active targets' : 'No targets discovered',
    droppedCount > 0 && `${droppedCount.toLocaleString('en')} dropped${dropped.length < droppedCount ? ` (${dropped.length.toLocaleString('en')} listed)` : ''}`,
  ]
  return <>
    <b class="name">{name}</b>
    <span class={active.length === 0 || active.some(t => t.health === 'down') ? 'warning' : ''}>{parts.filter(Boolean).join(', ')}</span>
  </>
}

function TargetRow({ target }: { target: Target }): JSX.Element {
  const labels = isActive(target) ? target.labels : target.discoveredLabels
  // The pool's heading and the address already show these labels, unless relabeling changed them.
  const names = Object.keys(labels).filter(n => !(n === 'job' && labels[n] === target.scrapePool) && !(n === 'instance' && addressOf(target).includes(`//${labels[n] ?? ''}/`)) && !/^__(?!meta_)/.test(n))
  const last = isActive(target) ? Date.parse(target.lastScrape) / 1000 : 0
  return <>
    <State is={stateOf(target)} />
    <span class="name"><b>{addressOf(target)}</b> <Marks labels={labels} names={names} /></span>
    {isActive(target) && <>
      <span class="error" title={target.lastError}>{target.lastError}</span>
      <span class="wide" title="The node that scrapes this target">{target.node && <><i>on</i> {target.node}</>}</span>
      <span class="value">{last > 0 ? <>{ago(last)} ago <i>in {short(target.lastScrapeDuration, 'seconds')}</i></> : 'not scraped yet'}</span>
    </>}
  </>
}
