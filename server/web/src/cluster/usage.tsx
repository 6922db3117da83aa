import type { JSX } from 'preact'
import { short } from '../format'
import { matcher } from '../matchers'
import { graphOf } from '../parts'
import { PollStatus, usePolled } from '../polled'

interface Row { kind: string, name: string, series: number, estimatedSamplesPerSecond: number, estimatedBytes: number }

const maxRows = 50

/** Shows the series, sample rate and disk space of each tenant and team, if there are any. */
export function Usage(): JSX.Element | null {
  const polled = usePolled<Row[]>('status/usage', {}, 15_000)
  const rows = polled.data ?? []
  if (rows.length === 0) return null
  const history = (metric: string, r: Row): string => graphOf(`sum(strandline_usage_${metric}{${matcher('kind', '=', r.kind)},${matcher('name', '=', r.name)}})`)
  return <section aria-label="Tenants and teams">
    <h2>Tenants and teams <i>sample rate and disk space are estimates{rows.length > maxRows && `, top ${maxRows} of ${rows.length}`}</i></h2>
    <PollStatus on={polled} />
    <div class="wide-table" tabIndex={0} role="region" aria-label="Usage per tenant and team"><table>
      <thead><tr><th scope="col">Name</th>{['Active series', 'Samples per second', 'Disk space per replica'].map(c => <th key={c} scope="col" class="number">{c}</th>)}</tr></thead>
      <tbody>{rows.slice(0, maxRows).map(r => <tr key={`${r.kind} ${r.name}`}>
        <th scope="row">{r.name} <i>{r.kind}</i></th>
        <td><a href={history('series', r)}>{r.series.toLocaleString('en')}</a></td>
        <td><a href={history('samples_per_second', r)}>{r.estimatedSamplesPerSecond.toLocaleString('en', { maximumSignificantDigits: 3 })}</a></td>
        <td><a href={history('disk_bytes', r)}>{short(r.estimatedBytes, 'bytes')}</a></td>
      </tr>)}</tbody>
    </table></div>
  </section>
}
