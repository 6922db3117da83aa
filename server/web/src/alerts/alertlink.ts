import { onsetSpan } from '../changerows'
import { conditions, incidentSpan, type Condition } from '../incident'
import type { Labels } from '../result'
import { viewOfRule } from '../ruleview'
import type { Span } from '../span'
import { linkTo as linkToExplore, parseView as parseExploreView } from '../view'
import { seriesLabels, type Placed } from './rules'
import { linkTo, parseView } from './state'

/** Parses a JSON object of labels. It returns null for anything else, such as a truncated link. */
export function parseAlertLabels(text: string): Labels | null {
  try {
    const value: unknown = JSON.parse(text)
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value)
    return isObject && Object.values(value).every(v => typeof v === 'string') ? value as Labels : null
  } catch {
    return null
  }
}

/** Returns the address of an alert's page, with a time range around the time since which it was active. owner is the team of its rule. */
export function alertPageLink(labels: Labels, since: number, now: number, owner: string | null, expr = ''): string {
  return linkTo({ ...parseView(new URL('http://page/alerts')), ...incidentSpan(Math.floor(since), now), alert: JSON.stringify(labels), owner, expr })
}

/** Returns the address of "What else changed?" in a fixed time range, with a graph of an alert's conditions. */
export function changesLink(span: Span, graphed: Condition[], series: Labels, ruleView: string): string {
  return linkToExplore({
    ...parseExploreView(new URLSearchParams()),
    ...span,
    queries: graphed.map(c => c.expr),
    limits: graphed.map(c => c.limit),
    picked: JSON.stringify(series),
    ruleView,
    changes: true,
  })
}

/** Returns the address of "What else changed?" around the time when an alert of a rule began. */
export function onsetChangesLink(labels: Labels, { group, rule }: Placed, began: number, now: number): string {
  return changesLink(onsetSpan(began, now), conditions(rule.query), seriesLabels(labels, rule), viewOfRule(group, rule.query))
}

/**
 * Converts the link of a notification to the address of its alert's page. It returns null for other addresses, and for a
 * link that does not identify its alert, which Explore opens instead.
 */
export function alertPageOf({ pathname, searchParams: p }: URL, now: number): string | null {
  if (pathname !== '/graph') return null
  const fromRule = parseAlertLabels(p.get('alert') ?? '')
  const fromSeries = parseAlertLabels(p.get('series') ?? '{}')
  const since = Number(p.get('since'))
  return fromRule && fromSeries && since > 0 ? alertPageLink({ ...fromSeries, ...fromRule }, since, now, p.get('team') ?? '', p.get('g0.expr') ?? '') : null
}
