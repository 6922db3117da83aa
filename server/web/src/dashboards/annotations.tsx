import { createContext, type JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { Events, useEvents } from '../events'
import type { Event } from '../eventsource'
import { plural } from '../format'
import type { Plan } from '../graph'
import { stepOf } from '../span'
import { Check } from './fields'
import { sourceOf } from './marks'
import { Menu } from './menu'
import type { Annotation } from './model'
import { useNow } from './now'
import { useScrapeInterval, type Board } from './scrape'
import { withTimes } from './variables'

type Times = NonNullable<Plan['times']>

/** The annotation markers that every graph of a dashboard draws. */
export const Markers = createContext<Times>([])

const maxMarkers = 200

interface Annotations { all: Annotation[], enabled: Annotation[], events: Event[], error: string, markers: Times }

/** Runs the enabled annotations. toggled names those that the URL switches from their default. Every dashboard offers alerts. */
export function useAnnotations(own: Annotation[], toggled: string[], board: Board | null): Annotations {
  const all = own.some(a => a.alerts === true || a.name === 'Alerts') ? own : [...own, { name: 'Alerts', alerts: true, disabled: true }]
  const enabled = all.filter(a => toggled.includes(a.name) === (a.disabled === true))
  const interval = useScrapeInterval(enabled.flatMap(a => a.query ?? []), board, true)
  const to = useNow(enabled, board?.span.end === null, 15)
  const sources = useMemo(() => {
    if (!board || interval === null) return []
    const scope = withTimes(board.scope, board.span, stepOf(board.span), interval, to)
    return enabled.map(a => sourceOf(a, scope))
  }, [board, interval, to, JSON.stringify(enabled)])
  const { events, error } = useEvents(sources.length > 0, board?.span ?? { range: 0, end: null }, sources)
  const markers = useMemo(() => events.slice(0, maxMarkers).map(e => ({ at: e.at, text: e.what, colour: e.color ?? '--quiet' })), [events])
  return { all, enabled, events, error, markers }
}

/** A checkbox for each annotation, and the list of their events. */
export function AnnotationControls({ of: { all, enabled, events, error }, toggle }: { of: Annotations, toggle: (name: string) => void }): JSX.Element {
  return <span class="annotations" role="group" aria-label="Annotations">
    <span class="what">Annotations</span>
    {all.map(a => <Check key={a.name} label={a.name} value={enabled.includes(a)} set={() => toggle(a.name)} />)}
    {events.length > 0 && <Menu stays text={`${plural(events.length, 'event')}${events.length > maxMarkers ? `, latest ${maxMarkers} marked` : ''} ▾`}>{() => <Events events={events} error="" />}</Menu>}
    {error !== '' && <span class="error" role="alert">An annotation query failed: {error}</span>}
  </span>
}
