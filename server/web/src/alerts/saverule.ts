import { ServerError, type Server } from '../server'
import { nameOf, occurrenceOf, ownerParams, saveGroup, type Listed, type StoredRule } from './stored'

/** A rule of a stored group, as it was listed when the editor opened. */
export interface Target { stored: Listed, rule: StoredRule }

/** Someone else's change to the rule that is being edited. theirs is null if they have deleted or renamed it. */
export interface Conflict { theirs: StoredRule | null }

// The server lists the fields of a rule in a fixed order. Pausing a rule is not a conflict.
const sameRule = (a: StoredRule, b: StoredRule): boolean => JSON.stringify({ ...a, paused: undefined }) === JSON.stringify({ ...b, paused: undefined })

/**
 * Replaces the expected rule with the edited one in the current rules of a group, or adds it if none is expected. It returns a
 * conflict if the group has another version of the target.
 */
export function withEdit(rules: StoredRule[], target: Target, expected: StoredRule | null, edited: StoredRule): StoredRule[] | Conflict {
  const theirs = rules.filter(r => nameOf(r) === nameOf(target.rule))[occurrenceOf(target.stored, target.rule)] ?? null
  if (expected === null) return theirs ? { theirs } : [...rules, edited]
  const replaced = theirs && sameRule(theirs, expected) ? theirs : rules.find(r => sameRule(r, expected))
  if (!replaced) return { theirs }
  const webhook = edited.webhook ?? (replaced.webhook && {}) // the server keeps a webhook that is only omitted
  return rules.map(r => r === replaced ? { ...edited, paused: r.paused === true, ...webhook && { webhook } } : r)
}

/** Saves an edited rule in the current version of its group, which keeps other people's changes to its other rules. */
export async function saveEdit(server: Server, target: Target, expected: StoredRule | null, edited: StoredRule): Promise<Conflict | null> {
  const { stored } = target
  const { groups } = await server.ask('rule_groups', ownerParams(stored)) as { groups: Listed[] }
  const current = groups.find(g => g.id === stored.id && g.team === stored.team && (g.tenant ?? '') === (stored.tenant ?? ''))
  const rules = withEdit(current?.group.rules ?? [], target, expected, edited)
  if (!Array.isArray(rules)) return rules
  await saveGroup(server, current ?? { ...stored, version: '0' }, rules)
  return null
}

/** The alerts that an editor has created, by name. */
export type Created = Map<string, { version: string, hasWebhook: boolean }>

/** Saves a new alerting rule as a group of its own, in the namespace "alerts". It replaces one that the same editor has created. */
export async function saveNew(server: Server, team: string, rule: StoredRule, created: Created): Promise<null> {
  const name = nameOf(rule)
  const previous = created.get(name)
  const rules = [previous?.hasWebhook ? { webhook: {}, ...rule } : rule]
  try {
    const version = await saveGroup(server, { namespace: 'alerts', team, version: previous?.version ?? '0', group: { name, rules } })
    created.set(name, { version, hasWebhook: rule.webhook !== undefined })
    return null
  } catch (e) {
    if (e instanceof ServerError && e.message.includes('changed by someone else')) throw new ServerError(e.status, e.kind, `An alert named ${name} already exists. Enter another name.`)
    throw e
  }
}
