import type { JSX } from 'preact'
import { base } from '../address'
import { useVariant } from '../embedded'
import { manualLink } from '../manual'
import { useSession } from '../session'
import type { Span } from '../span'
import { useLoadedIn } from './loaded'
import { hasOnlyOwnMetrics, userMetrics } from './summary'

const maxNames = 1000 // more than the server has itself
const maxListed = 12
const waitingRefresh = 3000 // ms
const slowRefresh = 60_000 // ms
const lastHour: Span = { range: 3600, end: null }

/** The metrics that have arrived in the last hour. */
export interface Arrivals { names: string[], isEmpty: boolean }

/** Finds out whether the server receives any data in the user's scope. It returns null until that is known. */
export function useArrivals(): Arrivals | null {
  const { server } = useSession()
  return useLoadedIn<Arrivals>({
    load: async ({ start }, signal) => {
      const values = async (label: string, limit: number): Promise<string[]> =>
        await server.ask(`label/${label}/values`, { start: String(start), limit: String(limit) }, signal) as string[]
      const [names, jobs] = await Promise.all([values('__name__', maxNames), values('job', 2)])
      return { names: userMetrics(names), isEmpty: hasOnlyOwnMetrics(names, jobs) }
    },
    pause: ({ isEmpty }) => isEmpty ? waitingRefresh : slowRefresh,
  }, lastHour, '').data
}

/** Explains how to send data to a server that receives none. */
export function SendData(): JSX.Element {
  const { scoped, scope, who } = useSession()
  const { full } = useVariant()
  const api = `${location.origin}${base}api/v1`
  const needsToken = who?.signedIn === true

  const remoteWrite = [
    'remote_write:',
    `  - url: ${api}/write`,
    ...needsToken ? ['    authorization: {credentials_file: TOKEN_FILE}'] : [],
  ]
  const curl = [
    `echo 'my_metric{host="a"} 42' |`,
    `  curl --data-binary @- \\`,
    ...needsToken ? ['  -H "Authorization: Bearer $TOKEN" \\'] : [],
    `  ${api}/import`,
  ]

  return <section aria-label="Send data">
    <div class="section-head">
      <h2>Send data</h2>
      {full && <a href={base + manualLink('ingestion')}>OpenTelemetry, InfluxDB and other protocols</a>}
    </div>
    <p class="note">
      {scoped ? <>No series that match <code>{scope}</code> have arrived in the last hour.</> : 'This server has received no metrics in the last hour, apart from its own.'}
      {needsToken && <> Senders need a token with the <code>write</code> role.</>} This page updates when data arrives.
    </p>
    <div class="cards ways">
      <div class="card"><h3>Add this to prometheus.yml</h3><pre>{remoteWrite.join('\n')}</pre></div>
      {full && !scoped && <div class="card"><h3>Or scrape an exporter</h3><pre>strandline serve --scrape localhost:9100</pre></div>}
      {full && !scoped && <div class="card"><h3>Or push a sample</h3><pre>{curl.join('\n')}</pre></div>}
    </div>
  </section>
}

/** Links to some metrics, for a user whose data is on no dashboard yet. */
export function SomeMetrics({ names }: { names: string[] }): JSX.Element {
  return <section aria-label="Metrics">
    <div class="section-head">
      <h2>Metrics</h2>
      <ul class="chips">{names.slice(0, maxListed).map(name => <li key={name}><a href={`${base}browse?metric=${encodeURIComponent(name)}`}>{name}</a></li>)}</ul>
      <a href={`${base}browse`}>All metrics</a>
    </div>
  </section>
}
