import type { JSX } from 'preact'
import { alertSource, begins, joined, loadEvents, reloadInterval, serviceLabelOf, without, type Event, type EventSource } from './eventsource'
import { plural, time } from './format'
import { useLoaded } from './polled'
import { compare, keyOf } from './result'
import { useSession } from './session'
import type { Span } from './span'
import { Name } from './tables'

const maxEvents = 100

/** Labels that change with the version. */
const ofBuilds = ['version', 'revision', 'branch', 'goversion', 'tags', 'commit', 'build_date']

const builtInSources: EventSource[] = [
  alertSource('ALERTS{alertstate="firing"}'),
  {
    query: step => `process_start_time_seconds - last_over_time(process_start_time_seconds[1h] offset ${step}s) != 0`, // it may have been away
    read: (all, start, step) => all.flatMap(s => begins(s, start - 2 * step, step).map(at => ({ at, what: 'restart', labels: without(s.metric, '__name__'), bad: false }))),
  },
  {
    query: () => '{__name__=~".+_build_info"}',
    read: (all, start, step) => all.flatMap(s => {
      const own = keyOf(without(s.metric, ...ofBuilds))
      const before = (t: number): boolean => all.some(o => o !== s && (o.values?.[0]?.[0] ?? t) < t && keyOf(without(o.metric, ...ofBuilds)) === own)
      return begins(s, start, step).filter(before).map(at =>
        ({ at, what: `version ${s.metric.version ?? ''}`, labels: without(s.metric, '__name__', ...ofBuilds), bad: false }))
    }),
  },
]

const noEvents: Event[] = []

/** Loads the starts of alerts, restarts and new versions, the newest first. They are polled while the time range is live. */
export function useEvents(wanted: boolean, span: Span, sources = builtInSources): { events: Event[], error: string, loading: boolean } {
  const { server } = useSession()
  const load = async (signal: AbortSignal): Promise<Event[]> => {
    const found = await Promise.all(sources.map(s => loadEvents(server, s, span, signal)))
    return joined(found.flat()).sort((a, b) => b.at - a.at)
  }
  const { data, error, loading } = useLoaded(wanted ? load : null, [span.range, span.end, sources], span.end === null ? 1000 * reloadInterval : 0)

  // After a failure, the events of another time range or source must not stay.
  return { events: loading && error !== '' ? noEvents : data ?? noEvents, error, loading }
}

/** Lists the events that are marked in the graph. */
export function Events({ events, error, loading }: { events: Event[], error: string, loading?: boolean }): JSX.Element {
  if (error !== '') return <p class="error" role="alert">{error}</p>
  if (events.length === 0) return <p class="note">{loading ? 'Loading events…' : 'No alerts, restarts or version changes in this time range.'}</p>
  const { differ } = compare(events.map(e => e.labels))
  const namesOf = (e: Event): string[] => [...new Set([serviceLabelOf(e) ?? [], events.length > 1 ? differ : Object.keys(e.labels).sort(), e.varying ?? []].flat())]
  return <table class="events">
    <caption>{plural(events.length, 'event')}{events.length > maxEvents && `, showing the latest ${maxEvents}`}</caption>
    <tbody>{events.slice(0, maxEvents).map((e, i) => <tr key={i}>
      <td>{time(e.at)}</td>
      <th scope="row"><span class={e.bad ? 'error' : ''}>{e.what}</span> <Name labels={e.labels} differ={namesOf(e)} /></th>
    </tr>)}</tbody>
  </table>
}
