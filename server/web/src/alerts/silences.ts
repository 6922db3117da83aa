import { duration } from '../format'
import type { Labels } from '../result'
import { parseTimes } from '../timeinput'
import { idOf } from './rules'

export interface Matcher { name: string, value: string, isRegex: boolean, isEqual?: boolean }
export interface Silence { id: string, matchers: Matcher[], startsAt?: string, endsAt: string, createdBy: string, comment: string, warning?: string, readOnly?: boolean, alerts?: Labels[] }

/** The response of /api/v1/silences. */
export interface Silences {
  alertmanagers: { url: string, silences: Silence[], pending?: Silence[], error?: string, unreachable: boolean, relabeled?: boolean, alertsOmitted?: boolean }[]
  externalLabels: Labels
}

/** Returns the active and planned silences of one Alertmanager. */
export const silencesOf = ({ silences, pending = [] }: Silences['alertmanagers'][number]): Silence[] => [...silences, ...pending]

/** The silences that match an alert. partial means that some Alertmanager still sends notifications for it. */
export interface Silenced { by: Silence[], partial: boolean }

/** Returns a function that finds the silences of an alert. */
export function silencer(all: Silences | null): (labels: Labels) => Silenced {
  const sources = (all?.alertmanagers ?? []).filter(m => m.error === undefined).map(m => m.silences.map(silence => {
    // Only the server knows the labels after relabeling, and can run an RE2 pattern in linear time.
    return { silence, ids: m.relabeled === true || silence.matchers.some(x => x.isRegex) ? new Set(silence.alerts?.map(idOf)) : null }
  }))
  return own => {
    const labels = { ...all?.externalLabels, ...own }
    const id = idOf(own)
    const matches = ({ name, value, isEqual = true }: Matcher): boolean => ((labels[name] ?? '') === value) === isEqual
    const found = sources.map(list => list.filter(s => s.ids?.has(id) ?? s.silence.matchers.every(matches)).map(s => s.silence))
    const by = [...new Map(found.flat().map(s => [s.id, s])).values()]
    return { by, partial: by.length > 0 && found.some(list => list.length === 0) }
  }
}

export const isEquality = ({ isRegex, isEqual = true }: Matcher): boolean => !isRegex && isEqual

export const operatorOf = ({ isRegex, isEqual = true }: Matcher): string => isRegex ? isEqual ? '=~' : '!~' : isEqual ? '=' : '!='

export const matcherText = (m: Matcher): string => `${m.name}${operatorOf(m)}${JSON.stringify(m.value)}`

/** Decodes the value of a matcher. A quoted value has the escapes of JSON, so a backslash must be doubled as in PromQL. */
function valueOf(text: string): string | null {
  if (!text.startsWith('"')) return /^[~'`]|["=]/.test(text) ? null : text // a=b;c=d is more likely two matchers than one
  try {
    return JSON.parse(text) as string
  } catch {
    return null
  }
}

/**
 * Parses matchers that are separated by spaces or commas, and optionally enclosed in braces. Anything else gives null,
 * because its silence would match nothing. The server validates regexes.
 */
export function parseMatchers(text: string): Matcher[] | null {
  const matchers: Matcher[] = []
  for (const term of text.trim().replace(/^\{(.*)\}$/, '$1').match(/(?:"(?:[^"\\]|\\.)*"|[^\s,])+/g) ?? []) {
    const [, name, op = '', rest = ''] = /^([^=!~<>"'{}]+)(=~|!~|!=|=)(.*)$/.exec(term) ?? []
    const value = valueOf(rest)
    if (name === undefined || value === null || !rest.startsWith('"') && /[{}]/.test(rest)) return null
    matchers.push({ name, value, isRegex: op.endsWith('~'), isEqual: op.startsWith('=') })
  }
  const names = matchers.filter(isEquality).map(m => m.name)
  return new Set(names).size < names.length ? null : matchers
}

export const matcherHelp = 'Enter matchers such as: job=node instance=~"db-.*" env!=test. Double each backslash between quotes.'

/** Returns the fields of a request for a silence. It omits matchers if labels suffice, so that nodes of an earlier version accept it. */
export function matcherFields(all: Matcher[]): { labels: Labels, matchers?: Matcher[] } {
  const matchers = all.filter(m => !isEquality(m))
  return { labels: Object.fromEntries(all.filter(isEquality).map(m => [m.name, m.value])), ...matchers.length > 0 && { matchers } }
}

/** Converts the From and To fields to those of the API, or returns an error message. */
export function parsePeriod(from: string, to: string, now: number): { startsAt: string, duration: string } | string {
  const times = parseTimes(from, to, { range: 0, end: null }, now)
  return typeof times === 'string' ? times : { startsAt: new Date(times[0] * 1000).toISOString(), duration: duration(times[1] - times[0]) }
}
