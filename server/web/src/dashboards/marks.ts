import { alertSource, begins, type EventSource } from '../eventsource'
import { ofLabels, paint } from './looks'
import type { Annotation } from './model'
import { narrow } from './selectors'
import { interpolate, queryOf, type Scope } from './variables'

/** Returns the query of an annotation, and the conversion of its result to events. */
export function sourceOf(a: Annotation, scope: Scope): EventSource {
  const text = a.text === undefined ? a.alerts ? '{{alertname}}' : a.name : interpolate(a.text, scope)
  return {
    query: step => queryOf(a.alerts ? alertSource(narrow(`ALERTS${a.match ?? ''}`, 'alertstate="firing"')).query(step) : a.query ?? '', scope),
    read: (all, start, step) => all.flatMap(({ metric, values = [] }) => {
      const active = values.filter(([, v]) => Number(v) !== 0 && !Number.isNaN(Number(v)))
      const times = a.valueAsTime ? [...new Set(active.map(([, v]) => Number(v) / 1000))].filter(t => t >= start && t <= (active.at(-1)?.[0] ?? 0) + step)
        : begins({ metric, values: active }, start - 0.75 * step, step)
      return times.map(at => ({ at, what: ofLabels(text, metric), labels: metric, bad: false, color: paint(a.color ?? (a.alerts ? 'red' : 'blue')) }))
    }),
  }
}
