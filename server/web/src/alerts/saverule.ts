import { ActionError } from '../action'
import { isSameJSON } from '../samejson'
import type { Server } from '../server'
import { isOutdated, nameOf, occurrenceOf, ownerParams, saveGroup, type Listed, type Owner, type Stored, type StoredRule } from './stored'

/** A rule of a stored group, as it was listed when the editor opened. */
export interface Target { stored: Listed, rule: StoredRule }

/** Someone else's change to the rule that is being edited. theirs is null if they have deleted or renamed it. */
export interface Conflict { theirs: StoredRule | null }

// The server lists the fields of a rule in a fixed order. Pausing a rule is not a conflict.
const sameRule = (a: StoredRule, b: StoredRule): boolean => isSameJSON({ ...a, paused: undefined }, { ...b, paused: undefined })

/**
 * Replaces the expected rule with the edited one in the current rules of a group, or adds it if none is expected. It returns a
 * conflict if the group has another version of the target.
 */
export function withEdit(rules: StoredRule[], target: Target, expected: StoredRule | null, edited: StoredRule): StoredRule[] | Conflict {
  // A rename can have been saved even though its response was lost. Adding the draft would then duplicate the rule.
  const renamed = nameOf(edited) === nameOf(target.rule) ? undefined : rules.find(r => nameOf(r) === nameOf(edited))
  const theirs = rules.filter(r => nameOf(r) === nameOf(target.rule))[occurrenceOf(target.stored, target.rule)] ?? renamed ?? null
  if (expected === null) return theirs ? { theirs } : [...rules, edited]
  const replaced = theirs && sameRule(theirs, expected) ? theirs : rules.find(r => sameRule(r, expected))
  if (!replaced) return { theirs }
  const webhook = edited.webhook ?? (replaced.webhook && {}) // the server keeps a webhook that is only omitted
  return rules.map(r => r === replaced ? { ...edited, paused: r.paused === true, ...webhook && { webhook } } : r)
}

const newNamespace = 'alerts'

const listGroups = async (server: Server, owner: Owner): Promise<Listed[]> => (await server.ask('rule_groups', ownerParams(owner)) as { groups: Listed[] }).groups

/** Saves a group, and returns one of its rules as the server lists it. Further edits are compared with that. */
async function saveRule(server: Server, stored: Stored, rules: StoredRule[], index: number): Promise<Target> {
  const version = await saveGroup(server, stored, rules)
  const groups = await listGroups(server, stored).catch(() => []) // the rule is saved even if this fails
  const isSaved = (g: Listed): boolean => g.namespace === stored.namespace && g.group.name === stored.group.name && g.version === version
  const listed = groups.find(isSaved)
  if (listed?.group.rules[index]) return { stored: listed, rule: listed.group.rules[index] }

  // The next save reports a conflict with this placeholder, and shows the actual rule.
  const rule = { alert: nameOf(rules[index] ?? { expr: '' }), expr: '' }
  const id = [stored.namespace, stored.group.name].map(encodeURIComponent).join('/')
  return { stored: { id, ...stored, version, group: { ...stored.group, rules: [rule] } }, rule }
}

/** Saves an edited rule in the current version of its group, which keeps other people's changes to its other rules. */
export async function saveEdit(server: Server, target: Target, expected: StoredRule | null, edited: StoredRule): Promise<Target | Conflict> {
  const { stored } = target
  const groups = await listGroups(server, stored)
  const current = groups.find(g => g.id === stored.id && g.team === stored.team && (g.tenant ?? '') === (stored.tenant ?? ''))
  const before = current?.group.rules ?? []
  const rules = withEdit(before, target, expected, edited)
  if (!Array.isArray(rules)) return rules
  return saveRule(server, current ?? { ...stored, version: '0' }, rules, rules.findIndex(r => !before.includes(r)))
}

/** Saves a new alerting rule as a group of its own, in the namespace "alerts". */
export async function saveNew(server: Server, team: string, rule: StoredRule): Promise<Target> {
  const name = nameOf(rule)
  const exists = new ActionError(`An alert named ${name} already exists. Enter another name.`)
  const groups = (await listGroups(server, { team })).filter(g => g.namespace === newNamespace).map(g => g.group)
  if (groups.some(g => g.rules.some(r => nameOf(r) === name))) throw exists

  // A group keeps its name when its rule is renamed.
  let groupName = name
  for (let n = 2; groups.some(g => g.name === groupName); n++) groupName = `${name} ${n}`

  try {
    return await saveRule(server, { namespace: newNamespace, team, version: '0', group: { name: groupName, rules: [] } }, [rule], 0)
  } catch (e) {
    throw isOutdated(e) ? exists : e
  }
}
