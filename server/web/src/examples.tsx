import type { JSX } from 'preact'
import { useVariant, type Variant } from './embedded'

type Example = [title: string, query: string]

const common: Example[] = [
  ['Target health', 'up'],
  ['CPU usage', 'rate(process_cpu_seconds_total[1m])'],
  ['Memory usage', 'process_resident_memory_bytes'],
]

/** These examples need the server's own metrics, which an embedded server does not store. */
const server: Example[] = [
  ['Requests per second by route', 'sum by (route) (rate(strandline_http_request_duration_seconds_count[1m]))'],
]

/** The demo stores only the metrics of its shop. */
const shop: Example[] = [
  ['Active users', 'shop_active_users'],
  ['Requests per second by service', 'sum by (service) (rate(http_requests_total[1m]))'],
  ['95th percentile of the latency', 'histogram_quantile(0.95, sum by (service, le) (rate(http_request_duration_seconds_bucket[1m])))'],
  ['CPU usage', 'host_cpu_usage_ratio'],
]

function examplesOf({ demo, embedded }: Variant): Example[] {
  if (demo) return shop
  return embedded ? common : [...common, ...server]
}

/** Lists queries to start with. */
export function Examples({ run }: { run: (query: string) => void }): JSX.Element {
  const examples = examplesOf(useVariant())
  return <ul>{examples.map(([title, query]) => <li key={query}><button onClick={() => run(query)}>{title} <code>{query}</code></button></li>)}</ul>
}
