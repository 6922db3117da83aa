import { hash } from './colours'
import type { Labels, Row } from './result'

/**
 * The series that were picked in a legend, as an address holds them: hashes with dots between, of
 * those that are shown or, after a minus, of those that are hidden. "": all are shown. An alert's link
 * uses a JSON object of labels instead.
 */
export type Picked = string

const mark = (r: Row): string => hash(r.id).toString(36)

/**
 * Returns a test for the series of an alert's link: those whose labels do not contradict the JSON object. The operands of a
 * rule can have fewer labels than its alerts. It matches nothing if picked is not a JSON object.
 */
export function alertSeries(picked: Picked): (labels: Labels) => boolean {
  try {
    const wanted = picked.startsWith('{') ? Object.entries(JSON.parse(picked) as Record<string, unknown>) : null
    return labels => wanted?.every(([name, value]) => (labels[name] ?? value) === value) === true
  } catch { // the link was truncated
    return () => false
  }
}

/** The rows to show. Where none of those picked is there, as after a change of the query, it is all. */
export function shownOf<R extends Row>(rows: R[], picked: Picked): R[] {
  if (picked === '') return rows
  const hides = picked.startsWith('-')
  const marks = new Set(picked.slice(hides ? 1 : 0).split('.'))
  const matches = alertSeries(picked)
  const shown = rows.filter(r => matches(r.labels) || marks.has(mark(r)) !== hides)
  return shown.length > 0 ? shown : rows
}

/** A click shows a series alone, and another one all again; with Ctrl it hides or shows that one. */
export function pick(rows: Row[], picked: Picked, row: Row, click: MouseEvent): Picked {
  const shown = new Set(shownOf(rows, picked))
  if (!click.ctrlKey && !click.metaKey) return shown.size === 1 && shown.has(row) ? '' : mark(row)
  if (!shown.delete(row)) shown.add(row)
  const hidden = rows.filter(r => !shown.has(r))
  if (hidden.length === 0) return ''
  return hidden.length < shown.size ? `-${hidden.map(mark).join('.')}` : [...shown].map(mark).join('.')
}

export const howToPick = 'Click to show only this series. Ctrl-click to hide or show it.'
