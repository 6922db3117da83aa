import { plural } from '../format'

/** A dashboard, rule or alert subscription. */
export interface Reference { kind: 'dashboard' | 'rule' | 'subscription', name: string, id?: string, team?: string }

/** The effect of a drop on one query, in the response of admin/drops/dry_run. */
export interface Check extends Reference {
  part?: string
  query?: string
  outcome: 'fails' | 'empty' | 'series' | 'values' | 'labels' | 'indirect' | 'unchecked' | 'unchanged'
  reason?: string
  compared?: string
  seriesBefore: number
  seriesAfter: number
  example?: { series: string, before?: string, after?: string }
}

export const changes = (c: Check): boolean => c.outcome !== 'unchanged' && c.outcome !== 'unchecked'

/** Reports whether the drop makes a result wrong or removes it, as opposed to changing only its labels. */
export const breaks = (c: Check): boolean => changes(c) && c.outcome !== 'labels' && c.outcome !== 'indirect'

const series = (n: number): string => plural(n, 'series', 'series')

/** Describes the outcome of a check in one or two sentences. */
export function outcomeText(c: Check): string {
  const reason = c.reason ?? ''
  switch (c.outcome) {
    case 'fails': return `Would fail: ${reason}`
    case 'empty': return `Would return no data instead of ${series(c.seriesBefore)}.`
    case 'series': return `Would return ${series(c.seriesAfter)} instead of ${c.seriesBefore.toLocaleString('en')}.`
    case 'values': return 'Would return different values.'
    case 'labels': return `Would return the same values with different labels.${c.kind === 'dashboard' ? '' : ' Alerts and recorded series start again under the new labels.'}`
    case 'indirect': return `Reads ${reason}, which a recording rule computes from the dropped data.`
    case 'unchecked': return `Not checked: ${reason}.`
    case 'unchanged': return `No change in ${series(c.seriesBefore)}.`
  }
}

/** Summarizes all checks. It never omits those that could not be made. */
export function verdict(checks: Check[]): string {
  const changed = checks.filter(changes).length
  const unchecked = checks.filter(c => c.outcome === 'unchecked').length
  const queries = (n: number): string => plural(n, 'query', 'queries')
  return [
    changed > 0 && `This drop changes ${queries(changed)} of rules and dashboards.`,
    changed === 0 && unchecked < checks.length && `No change in ${queries(checks.length - unchecked)} of rules and dashboards.`,
    unchecked > 0 && `${queries(unchecked)} could not be checked.`,
  ].filter(Boolean).join(' ')
}
