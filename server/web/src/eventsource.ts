import { serverNow } from './clock'
import { compare, type Labels } from './result'
import type { Server } from './server'
import { stepOf, type Span } from './span'

/** An event that is marked on a graph. */
export interface Event { at: number, what: string, labels: Labels, bad: boolean, varying?: string[], color?: string }

export interface Found { metric: Labels, values?: [number, string][] }

/** A range query, and the conversion of its result to events. */
export interface EventSource { query: (step: number) => string, read: (all: Found[], start: number, step: number) => Event[] }

/** The interval in seconds at which a live view reloads its events. */
export const reloadInterval = 15

/** Loads the events of a span. The period after the last whole step is queried with a shorter step. */
export async function loadEvents(server: Pick<Server, 'answer'>, source: EventSource, span: Span, signal: AbortSignal): Promise<Event[]> {
  const load = async (start: number, end: number, step: number): Promise<Event[]> => {
    const { data } = await server.answer('query_range', { query: source.query(step), start: String(start), end: String(end), step: String(step) }, signal, true)
    return source.read((data as { result: Found[] }).result, start, step)
  }
  const step = stepOf(span)
  const end = Math.floor(span.end ?? serverNow())
  const last = Math.floor(end / step) * step
  const shortStep = Math.max(stepOf({ range: step, end }), span.end === null ? reloadInterval : 0)
  const [whole, rest] = await Promise.all([
    load(last - Math.floor(span.range / step) * step, last, step),
    end - last < shortStep ? [] : load(last - shortStep, end, shortStep), // the overlap identifies the series that already existed
  ])
  return [...whole, ...rest.filter(e => e.at > last)]
}

/** Returns the times at which a series appears, or reappears after a gap. */
export function begins({ values = [] }: Found, start: number, step: number): number[] {
  return values.map(v => v[0]).filter((t, i) => t - (values[i - 1]?.[0] ?? start) > 1.5 * step)
}

export const without = (labels: Labels, ...names: string[]): Labels => Object.fromEntries(Object.entries(labels).filter(([n]) => !names.includes(n)))

/** Returns the source of the times at which the selected alerts started firing. */
export const alertSource = (selector: string): EventSource => ({
  query: step => `${selector} or last_over_time(${selector}[${step}s])`, // also between two steps
  read: (all, start, step) => all.flatMap(s => begins(s, start, step).map(at =>
    ({ at, what: `alert ${s.metric.alertname ?? ''}`, labels: without(s.metric, '__name__', 'alertname', 'alertstate'), bad: true }))),
})

/** The labels that name a service, in order of preference. */
const serviceLabels = ['service', 'service_name', 'service.name', 'app', 'job']

/** Returns the name of the label that identifies the service of an event. */
export const serviceLabelOf = (e: Event): string | undefined => serviceLabels.find(name => name in e.labels)

/** Returns the text that marks an event in a graph. */
export const captionOf = (e: Event): string => `${e.what} ${e.labels[serviceLabelOf(e) ?? ''] ?? ''}`.trim()

const maxListed = 5 // values of a label

function summarize(events: Event[], label: string): string {
  const values = [...new Set(events.flatMap(e => e.labels[label] ?? []))]
  const listed = values.length <= maxListed || serviceLabels.includes(label) ? values.slice(0, maxListed) : values.slice(0, 1)
  return listed.join(', ') + (values.length > listed.length ? ` and ${(values.length - listed.length).toLocaleString('en')} more` : '')
}

/** Merges equal events at the same time, so that an alert of a thousand series hides no other. The labels that vary list their values. */
export function joined(events: Event[]): Event[] {
  const groups = new Map<string, [Event, ...Event[]]>()
  for (const e of events) {
    const key = `${e.at} ${e.what}`
    if (!groups.get(key)?.push(e)) groups.set(key, [e])
  }
  return [...groups.values()].map(group => {
    const { differ } = compare(group.map(e => e.labels))
    return { ...group[0], varying: differ, labels: { ...group[0].labels, ...Object.fromEntries(differ.map(name => [name, summarize(group, name)])) } }
  })
}
