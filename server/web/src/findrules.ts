import { alertPageLink } from './alerts/alertlink'
import { holdKeywords, holdOf } from './alerts/hold'
import type { Group, Rule } from './alerts/rules'
import { sloKey } from './alerts/state'

/** A search result. */
export interface Target { kind: string, name: string, text: string, to: string, unscopedOnly?: boolean }

const maxAlerts = 1000 // that are searched per rule

/** The rule that each SLO has once, and that has its labels. */
const sloRule = 'slo:objective:ratio'

function activeAlerts({ stored }: Group, { name, alerts }: Rule, now: number): Target[] {
  return (alerts ?? []).slice(0, maxAlerts).map(({ labels, state, activeAt, ...fields }) => ({
    kind: 'Active alert',
    name,
    text: [state, ...holdKeywords(holdOf(fields)), ...Object.entries(labels).flatMap(([label, value]) => label === 'alertname' ? [] : `${label}=${value}`)].join(' '),
    to: alertPageLink(labels, Date.parse(activeAt) / 1000, now, stored?.team ?? ''),
  }))
}

/** Finds an SLO through its rules, because listing the SLOs evaluates all of them. */
function sloOf({ stored }: Group, rule: Rule): Target[] {
  const name = rule.name === sloRule ? rule.labels?.slo : undefined
  if (name === undefined) return []
  const open = sloKey({ name, stored })
  return [{ kind: 'SLO', name, text: stored?.team ?? '', to: `alerts?${new URLSearchParams({ show: 'objectives', open }).toString()}` }]
}

/** Returns the search results for rules, their active alerts and their SLOs. */
export function ruleTargets(groups: Group[], now: number): Target[] {
  return groups.flatMap(group => group.rules.flatMap(rule => [
    { kind: rule.type === 'alerting' ? 'Alert' : 'Rule', name: rule.name, text: group.name, to: `alerts?show=rules&search=${encodeURIComponent(rule.name)}` },
    ...activeAlerts(group, rule, now),
    ...sloOf(group, rule),
  ]))
}
