import type { JSX } from 'preact'
import { serverNow } from '../clock'
import { exactProps } from '../copy'
import { duration, plural, short, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import type { Matrix } from '../result'
import { stepOf, type Span } from '../span'
import { burnQuery, incidentsOf, recordedQuery, type History, type Incident } from './budget'
import { amountText } from './coveragetext'
import { historyOf, windowOf, type Objective } from './slo'

const maxIncidents = 10
const maxSteps = 3000

/** Lists the periods of an SLO's window in which its budget was spent faster than is sustainable. */
export function Incidents({ of, history: errors, go }: { of: Objective, history: History, go: (span: Span) => void }): JSX.Element {
  const range = windowOf(of)
  const step = stepOf({ range, end: null }, maxSteps)
  const now = Math.floor(serverNow())
  const end = Math.ceil(now / step) * step
  const steps = { start: String(end - range + step), end: String(end), step: String(step) }
  const polled = usePolled<Matrix>('query_range', { query: burnQuery(errors, of.error_budget.total, step), ...steps }, 60_000)
  const counted = usePolled<Matrix>('query_range', { query: recordedQuery(errors, step), ...steps }, 60_000)
  const eventsQuery = of.events_query?.replaceAll('$window', `${step}s`)
  const events = usePolled<Matrix>(eventsQuery ? 'query_range' : '', { query: `sum(${eventsQuery ?? ''}\n)`, ...steps }, 60_000)
  const eventRates = events.data?.result[0]?.values ?? []
  const isLoaded = polled.data !== null && counted.data !== null && (!eventsQuery || events.data !== null || events.error !== '')
  const lengths = isLoaded ? counted.data?.result[0]?.values ?? [] : []
  const history = historyOf(of)
  const recorded = Math.min(lengths.reduce((sum, [, seconds]) => sum + Number(seconds), 0), history)
  const incidents = isLoaded ? incidentsOf(polled.data?.result[0]?.values ?? [], lengths, eventRates, step, history) : []
  const zoom = ({ from, to }: Incident): void => {
    go({ range: to - from + 4 * step, end: Math.min(now, to + 2 * step) })
    scrollTo(0, 0)
  }
  return <section class="slo-incidents">
    <h2>Incidents in the last {of.window}</h2>
    <PollStatus on={polled.error === '' && counted.error !== '' ? counted : polled} />
    {isLoaded && recorded < 0.9 * history && <p class="warning">
      {recorded === 0 ? 'No error ratios have been recorded' : `Error ratios have been recorded for at most ${amountText(recorded)}`}, so incidents can be missing. A backfill adds them from stored history.
    </p>}
    {recorded > 0 && incidents.length === 0 && <p>The recorded burn rate, averaged over {duration(step)}, has not exceeded 1.</p>}
    {incidents.length > 0 && <>
      <table>
        <thead><tr><th scope="col">Start</th><th scope="col" class="number">Duration</th><th scope="col" class="number">Burn rate</th><th scope="col" class="number">Budget spent</th></tr></thead>
        <tbody>{incidents.slice(0, maxIncidents).map(i => <tr key={i.from}>
          <th scope="row"><button class="quiet" title="Show in the graphs" onClick={() => zoom(i)}>{time(i.from)}</button></th>
          <td>{i.to > now ? 'ongoing' : duration(i.to - i.from)}</td>
          <td {...exactProps(i.burnRate)}>{short(i.burnRate)}</td>
          <td {...exactProps(i.spent)}>{i.to > now && 'at least '}{short(i.spent, 'ratio')}</td>
        </tr>)}</tbody>
      </table>
      <p class="note">
        {incidents.length > maxIncidents && `${plural(incidents.length - maxIncidents, 'smaller incident')} not shown. `}
        Times are rounded to {duration(step)}. {incidents.some(i => i.to > now) && 'The last 5 minutes count only in part. '}
        {eventRates.length === 0 && `The budget spent assumes a constant rate of events, because their number is unknown. ${events.error}`}
      </p>
    </>}
  </section>
}
