import type { Labels } from './result'

/** An event that is marked on a graph. */
export interface Event { at: number, what: string, labels: Labels, bad: boolean, others?: number, color?: string }

export interface Found { metric: Labels, values?: [number, string][] }

/** A range query, and the conversion of its result to events. */
export interface EventSource { query: (step: number) => string, read: (all: Found[], start: number, step: number) => Event[] }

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
