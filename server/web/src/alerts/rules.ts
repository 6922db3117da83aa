import { short, time, type Unit } from '../format'
import { keyOf, number, type Labels } from '../result'
import { holdOf, type Hold, type HoldFields } from './hold'
import { valueUnit } from './value'

/** What /api/v1/rules answers, as Prometheus does. */
export interface Groups { groups: Group[] }

export interface Group {
  name: string
  file: string
  interval: number // seconds, as all durations here
  rules: Rule[]
  stored?: { kind: string, team: string, tenant?: string, id: string }
  evaluationTime: number
  lastEvaluation: string
  inputWait?: number // how long each evaluation currently waits for late input
  repairFrom?: string // results since this time are being recomputed
}

/** Describes how a group handles late samples, as a continuation of its timing. */
export function lateInputText({ inputWait, repairFrom }: Pick<Group, 'inputWait' | 'repairFrom'>): string {
  const wait = inputWait ? `, waits ${short(inputWait, 'seconds')} for late samples` : ''
  const repair = repairFrom ? `, recomputing results since ${time(Date.parse(repairFrom) / 1000)}` : ''
  return wait + repair
}

export interface Rule {
  type: 'alerting' | 'recording'
  name: string
  query: string
  labels?: Labels
  health: 'ok' | 'err' | 'unknown'
  lastError?: string
  warnings?: string[]
  infos?: string[]
  evaluationTime: number
  lastEvaluation: string
  // Of alerting rules alone:
  state?: 'firing' | 'pending' | 'inactive' | 'unknown'
  duration?: number
  keepFiringFor?: number
  annotations?: Labels
  webhook?: { target?: string, queuedMessages?: number, lastError?: string } // empty if the user cannot see its details
  alerts?: RuleAlert[]
}

interface RuleAlert extends HoldFields {
  labels: Labels
  annotations: Labels
  state: 'firing' | 'pending'
  activeAt: string
  value: string
  cannotSilence?: boolean
}

/** A rule with the group that it belongs to. */
export interface Placed { rule: Rule, group: Group }

export type State = 'firing' | 'pending' | 'over'
export const states: State[] = ['firing', 'pending', 'over']

/** A series for which the condition of a rule holds, or has held within the range. */
export interface Alert {
  id: string // its labels
  state: State
  labels: Labels
  annotations: Labels
  value: number | null // null: not known any more
  unit: Unit
  began: number | null // when the condition began to hold; Unix time
  ended: number | null
  from: Placed | null // null: the rule is gone
  cannotSilence?: boolean // the user's team does not own it
  endedWithoutData?: boolean
  hold: Hold | null // null: it is not held, or is shown for a time in the past
}

/** The labels of an alert; its series have two more. */
export const own = (series: Labels): Labels => Object.fromEntries(Object.entries(series).filter(([n]) => n !== '__name__' && n !== 'alertstate'))

/** What identifies an alert, by its labels or by those of its series. */
export const idOf = (labels: Labels): string => keyOf(own(labels))

/** All alerting rules by name, of which there may be several. */
export function alerting(groups: Group[]): Map<string, Placed[]> {
  const found = new Map<string, Placed[]>()
  for (const group of groups) for (const rule of group.rules) {
    if (rule.type !== 'alerting') continue
    const list = found.get(rule.name)
    if (list) list.push({ rule, group })
    else found.set(rule.name, [{ rule, group }])
  }
  return found
}

export const teamOf = ({ group }: Placed): string => group.stored?.team ?? ''

/** Reports whether a rule of the operator can read the results of teams, so that its alerts have their labels. Those of an SLO cannot. */
const canKeepTeamLabels = (p: Placed): boolean => teamOf(p) === '' && /slo:|strandline_team/.test(p.rule.query) && !p.rule.query.includes('slo_team=""')

/** Returns the rules that can have produced an alert, the most likely first. owner is the team of the rule, if that is known. */
export function candidatesOf(labels: Labels, rules: Map<string, Placed[]>, owner: string | null = null, expr = ''): Placed[] {
  const team = owner ?? labels.slo_team ?? labels.strandline_team?.replace(/\/[\da-f]{8}$/, '')
  const named = rules.get(labels.alertname ?? '') ?? []
  let found = named.filter(p => team === undefined || teamOf(p) === team)
  if (found.length === 0 && owner === null) found = named.filter(canKeepTeamLabels)
  const prefer = (test: (p: Placed) => boolean): void => {
    if (found.some(test)) found = found.filter(test)
  }
  prefer(({ group }) => !group.stored?.tenant || Object.values(labels).includes(group.stored.tenant))
  prefer(({ rule }) => Object.entries(rule.labels ?? {}).every(([name, value]) => value.includes('{{') || (labels[name] ?? '') === value))
  prefer(({ rule }) => rule.query === expr)
  return found
}

/** Finds the rule of an alert. It returns null instead of guessing between the rules of several teams. */
export function ruleOf(labels: Labels, rules: Map<string, Placed[]>, owner: string | null = null, expr = ''): Placed | null {
  const found = candidatesOf(labels, rules, owner, expr)
  return new Set(found.map(teamOf)).size === 1 ? found[0] ?? null : null
}

/** Returns the labels of an alert that come from its series rather than from the rule. */
export const seriesLabels = (labels: Labels, rule: Rule): Labels => Object.fromEntries(Object.entries(labels).filter(([n]) => n !== 'alertname' && rule.labels?.[n] === undefined))

/** Returns the summary or the description of an alert, or "". A resolved alert has only those of its rule that are not templates. */
export function summaryOf({ annotations, from }: Pick<Alert, 'annotations' | 'from'>): string {
  const texts = (of: Labels = {}): string[] => [of.summary, of.description, of.message].flatMap(text => text ?? [])
  const constant = texts(from?.rule.annotations).filter(text => !text.includes('{{'))
  return [...texts(annotations), ...constant].find(text => text.trim() !== '') ?? ''
}

/** Returns the firing and pending alerts. */
export function active(groups: Group[]): Alert[] {
  return groups.flatMap(group => group.rules.flatMap(rule => {
    if (!rule.alerts?.length) return []
    const unit = valueUnit(rule.query)
    return rule.alerts.map(a => ({
      id: idOf(a.labels), state: a.state, labels: a.labels, annotations: a.annotations, value: number(a.value), unit,
      began: Date.parse(a.activeAt) / 1000, ended: null, from: { rule, group }, cannotSilence: a.cannotSilence === true, hold: holdOf(a),
    }))
  }))
}
