import { useEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, go, useAddress } from '../address'
import { Page } from '../page'
import { useLoaded, usePolled } from '../polled'
import { searchWords, type Params, type Server } from '../server'
import { useSession } from '../session'
import { parseSpan, useGrowth, type Span } from '../span'
import { Cardinality } from './cardinality'
import { Costs } from './costs'
import { DropList, DropPreview, noPreview, type Drop } from './drops'
import { EnterPressed, useFirstResult } from './firstresult'
import { oneOf, selectorOf } from './growth'
import { browseLink, spanLink } from './link'
import { Metric } from './metric'
import { Preview } from './preview'
import type { Found } from './queries'
import './style.css'
import './costs.css'

/** The metadata of all metrics, by name. */
type Helps = Record<string, { type: string, help: string }[]>

const maxResults = 100

/** The Metrics view: metric search, the details of one metric, cardinality statistics, and costs. */
export function Browse(): JSX.Element {
  const p = useAddress().searchParams
  const [typed, metric, show] = [p.get('q') ?? '', p.get('metric') ?? '', p.get('show') ?? '']
  const cardinality = show === 'size'
  const { scoped } = useSession()
  const costs = show === 'cost' && !scoped
  const drops = usePolled<Drop[]>(costs || cardinality && !scoped ? 'status/drops' : '', {}, 10_000)
  const [hasPressedEnter, setPressedEnter] = useState(false)
  const search = (q: string): void => {
    setPressedEnter(false)
    go(browseLink(p, { q, metric: '' }), 'typing')
  }
  useGrowth(p.get('from'))
  const span = parseSpan(p, 86400)
  useEffect(() => {
    document.title = `${cardinality ? 'Cardinality' : costs ? 'Cost and use' : metric || 'Metrics'} – Strandline`
  }, [metric, cardinality, costs])
  return <Page {...(cardinality || costs) && { span, go: (s: Span) => go(spanLink(p, s)) }}>
    <div class="tools">
      <Search typed={typed} hint={cardinality ? 'Filter metrics, labels or values' : costs ? 'Filter metrics' : 'Search metrics by name or help text'} search={search}
        enter={() => setPressedEnter(cardinality || !costs && metric === '')} />
      <span class="tabs" role="group" aria-label="View">
        <button aria-pressed={!cardinality && !costs} onClick={() => go(browseLink(p, { show: '', filter: '', label: '', ...noPreview }))}>Metrics</button>
        <button aria-pressed={cardinality} onClick={() => go(browseLink(p, { show: 'size', metric: '', label: '', filter: metric && `__name__=${metric}`, ...metric !== '' && { q: '' } }))}>Cardinality</button>
        {!scoped && <button aria-pressed={costs} onClick={() => go(browseLink(p, { show: 'cost', metric: '', label: '', filter: '', q: metric || typed }))}>Cost and use</button>}
      </span>
    </div>
    {(costs || cardinality) && !scoped && <><DropPreview params={p} dropped={drops.again} /><DropList drops={drops} /></>}
    {show === 'cost' && scoped && <p class="note">Costs and drops cover the series of all teams, so they require an account without a scope.</p>}
    <EnterPressed value={hasPressedEnter ? () => setPressedEnter(false) : null}>{cardinality ? <Cardinality params={p} span={span} drops={drops.data ?? []} />
      : costs ? <Costs params={p} span={span} drops={drops.data ?? []} />
      : metric !== '' ? <Metric key={metric} name={metric} /> : <Results typed={typed} at={p} />}</EnterPressed>
  </Page>
}

/** The search box. Enter opens the first result. */
function Search({ typed, hint, search, enter }: { typed: string, hint: string, search: (q: string) => void, enter: () => void }): JSX.Element {
  const field = useRef<HTMLInputElement>(null)
  useEffect(() => field.current?.focus(), [])
  return <input ref={field} class="search" type="search" placeholder={hint} aria-label={hint} value={typed} onInput={e => search(e.currentTarget.value)}
    onKeyDown={e => e.key === 'Enter' && enter()} />
}

interface Matches { list: Found[], more: boolean }

async function searchMetrics(server: Server, params: Params, signal: AbortSignal): Promise<Matches> {
  const { results, more } = await server.search('metric_names', { include_metadata: 'true', limit: String(maxResults), ...params }, signal)
  return { list: results as Found[], more }
}

/** Returns the metrics whose name matches the words, followed by those whose help text does. */
async function findMetrics(server: Server, words: string[], loadHelps: () => Promise<Helps>, signal: AbortSignal): Promise<Matches> {
  const named = await searchMetrics(server, words.length > 0 ? searchWords(words) : {}, signal)
  if (words.length === 0 || named.more) return named

  const families = Object.entries(await loadHelps()).filter(([name, [m]]) => m && words.every(w => `${name} ${m.help}`.toLowerCase().includes(w))).map(([name]) => name)
  if (families.length === 0) return named

  // Metadata has the name of a family, whose series can have a suffix.
  const names = families.slice(0, maxResults).flatMap(name => ['', '_bucket', '_count', '_total', '_info'].map(suffix => name + suffix))
  const described = await searchMetrics(server, { 'match[]': selectorOf([], oneOf('__name__', names)) }, signal)
  const others = described.list.filter(f => !named.list.some(n => n.name === f.name))
  return { list: [...named.list, ...others], more: described.more || families.length > maxResults }
}

function Results({ typed, at }: { typed: string, at: URLSearchParams }): JSX.Element {
  const { server } = useSession()
  const helps = useRef<Helps | null>(null)
  const loadHelps = async (): Promise<Helps> => helps.current ??= await server.ask('metadata', { limit_per_metric: '1', limit: '20000' }) as Helps
  const words = typed.toLowerCase().split(/\s+/).filter(w => w !== '')
  const { data: found, error, loading } = useLoaded(signal => findMetrics(server, words, loadHelps, signal), [typed], 0)

  const type = at.get('type') ?? ''
  const list = found?.list.filter(f => type === '' || f.type === type) ?? []
  useFirstResult(list[0] && browseLink(at, { metric: list[0].name }), !loading)

  if (error !== '') return <p class="error" role="alert">{error}</p>
  if (!found || loading && found.list.length === 0) return <p class="note">Searching…</p>
  const types = [...new Set(found.list.map(f => f.type ?? ''))].filter(t => t !== '').sort()
  if (found.list.length === 0) return typed === ''
    ? <p class="note">No metrics yet. Configure Prometheus, vmagent or another agent to send remote write requests to <code>{`${location.origin}${base}api/v1/write`}</code>.</p>
    : <p class="note">No metric name or help text matches “{typed}”.</p>
  return <>
    {types.length > 1 && <p class="types" role="group" aria-label="Type">{types.map(t => <button key={t} class="quiet" aria-pressed={t === type} onClick={() => go(browseLink(at, { type: t === type ? '' : t }))}>{t}</button>)}</p>}
    <table class="metrics">
      <thead><tr><th scope="col">Metric</th><th scope="col" class="wide">Type</th><th scope="col" class="wide">Last hour</th><th scope="col" class="wide">Help</th></tr></thead>
      <tbody>{list.map(f => <tr key={f.name}>
        <th scope="row"><a href={base + browseLink(at, { metric: f.name })}>{f.name}</a></th>
        <td class="wide">{f.type}</td>
        <td class="wide"><Preview metric={f} /></td>
        <td class="wide help">{f.help}</td>
      </tr>)}</tbody>
    </table>
    {found.more && <p class="note">Showing the first {maxResults} metrics. Refine the search to find others.</p>}
  </>
}
