import type { Labels } from '../result'
import { ServerError, type Server } from '../server'
import type { Session } from '../session'

/** The server lists a webhook with id and target, and keeps it if they are sent back. A url replaces it, and an empty object removes it. */
export interface Webhook { id?: string, target?: string, signed?: boolean, url?: string, secret?: string }

export interface StoredRule { alert?: string, record?: string, expr: string, for?: string, keep_firing_for?: string, labels?: Labels, annotations?: Labels, metadata?: Labels, paused?: boolean, webhook?: Webhook }

/** The team and tenant to which a stored group or SLO belongs. */
export interface Owner { team: string, tenant?: string }

/** Returns the parameters that select the documents of an owner. */
export const ownerParams = ({ team, tenant }: Owner): Record<string, string> => tenant ? { team, tenant } : { team }

/** Describes an owner to a member of a team, or returns '' if it is just that team. */
export function ownerText({ team, tenant }: Owner, session: Session): string {
  const parts = [team !== session.team && (team === '' ? 'no team' : `team ${session.teamName(team)}`), tenant && `tenant ${tenant}`]
  return parts.filter(Boolean).join(', ')
}

/** A group in the format of the ruler API, with its location. The version "0" means that it must not exist yet. */
export interface Stored extends Owner { namespace: string, version: string, group: { name: string, rules: StoredRule[] } }

/** A group as the server lists it. */
export interface Listed extends Stored { id: string, author?: string, scope?: string, readOnly?: boolean, error?: string }

/** An earlier version of a group. Times are in seconds. */
export interface Version extends Owner { id: string, version: string, saved: number, replaced: number, author?: string }

export const nameOf = (rule: StoredRule): string => rule.alert ?? rule.record ?? ''

/** Returns the position of a rule among those of its group that have the same name. It compares by value, because a draft has copies of both. */
export const occurrenceOf = ({ group }: Stored, rule: StoredRule): number =>
  group.rules.filter(r => nameOf(r) === nameOf(rule)).findIndex(r => JSON.stringify(r) === JSON.stringify(rule))

/** Returns the ID under which the draft of a stored rule is kept. It is the same for later versions of the group. */
export const draftIdOf = (stored: Listed, rule: StoredRule): string => JSON.stringify([stored.team, stored.tenant ?? '', stored.id, nameOf(rule), occurrenceOf(stored, rule)])

// The names are parameters, because proxies decode and normalize the paths of the ruler API.
const pathOf = (stored: Stored, more: Record<string, string> = {}): string =>
  `rule_groups?${new URLSearchParams({ namespace: stored.namespace, ...more, ...ownerParams(stored), version: stored.version }).toString()}`

/** Saves a group with these rules, or deletes it if there are none, unless someone else has changed it. Returns the new version. */
export async function saveGroup(server: Server, stored: Stored, rules = stored.group.rules): Promise<string> {
  const result = await (rules.length === 0 ? server.change('DELETE', pathOf(stored, { group: stored.group.name }))
    : server.change('POST', pathOf(stored), { ...stored.group, rules: rules.map(r => ({ ...r, paused: r.paused === true })) })) // otherwise, a rule stays paused
  return (result as { version?: string }).version ?? '0'
}

/** Reports whether saveGroup has failed because the group has another version. A read-only group gives the same status. */
export const isOutdated = (e: unknown): boolean => e instanceof ServerError && e.message.includes('changed by someone else')

export const readVersion = async (server: Server, owner: Owner, { id, version }: Version): Promise<Stored> =>
  (await server.ask('rule_group_versions', { id, ...ownerParams(owner), version }) as { stored: Stored }).stored
