import type { Labels } from '../result'
import { idOf } from './rules'

export interface Matcher { name: string, value: string, isRegex: boolean, isEqual?: boolean }
export interface Silence { id: string, matchers: Matcher[], startsAt?: string, endsAt: string, createdBy: string, comment: string, alerts?: Labels[] }

/** The response of /api/v1/silences. */
export interface Silences {
  alertmanagers: { url: string, silences: Silence[], pending?: Silence[], error?: string, unreachable: boolean, relabeled?: boolean }[]
  externalLabels: Labels
}

/** Compiles an anchored RE2 pattern. A pattern that JavaScript does not support gives null. */
function compile(pattern: string): RegExp | null {
  const [, flags = '', rest = ''] = /^(?:\(\?([is]+)\))?(.*)$/s.exec(pattern) ?? []
  try {
    return new RegExp(`^(?:${rest})$`, flags)
  } catch {
    return null
  }
}

function predicate({ name, value, isRegex, isEqual = true }: Matcher): (labels: Labels) => boolean {
  if (!isRegex) return labels => ((labels[name] ?? '') === value) === isEqual
  const pattern = compile(value)
  return labels => pattern?.test(labels[name] ?? '') === isEqual
}

/** The silences that match an alert. partial means that some Alertmanager still sends notifications for it. */
export interface Silenced { by: Silence[], partial: boolean }

/** Returns a function that finds the silences of an alert. */
export function silencer(all: Silences | null): (labels: Labels) => Silenced {
  const sources = (all?.alertmanagers ?? []).filter(m => m.error === undefined).map(m => m.silences.map(silence => {
    // Only the server knows the labels of an alert after relabeling.
    const ids = m.relabeled ? new Set(silence.alerts?.map(idOf)) : null
    return { silence, ids, tests: silence.matchers.map(predicate) }
  }))
  return own => {
    const labels = { ...all?.externalLabels, ...own }
    const found = sources.map(list => list.filter(s => s.ids?.has(idOf(own)) ?? s.tests.every(matches => matches(labels))).map(s => s.silence))
    const by = [...new Map(found.flat().map(s => [s.id, s])).values()]
    return { by, partial: by.length > 0 && found.some(list => list.length === 0) }
  }
}

export const matcherText = ({ name, value, isRegex, isEqual = true }: Matcher): string =>
  `${name}${isRegex ? isEqual ? '=~' : '!~' : isEqual ? '=' : '!='}${JSON.stringify(value)}`

/** Parses name=value pairs, or a selector with equality matchers. Anything else gives null, because its silence would match nothing. */
export function parseLabels(text: string): Labels | null {
  const pairs = (text.replace(/^\{(.*)\}$/, '$1').match(/(?:"[^"]*"|[^\s,])+/g) ?? []).map(p => /^([^=!"'{}]+)=(?:"([^"\\]*)"|(?![~='`])([^"{}]*))$/.exec(p))
  const labels = Object.fromEntries(pairs.map(p => [p?.[1] ?? '', p?.[2] ?? p?.[3] ?? '']))
  return '' in labels || Object.keys(labels).length < pairs.length ? null : labels
}
