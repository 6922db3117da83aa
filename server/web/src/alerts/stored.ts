import type { Labels } from '../result'
import type { Server } from '../server'

/** A rule group in the format of the ruler API. */
export interface RuleGroup {
  name: string
  interval?: string
  rules: { alert?: string, record?: string, expr: string, for?: string, labels?: Labels, annotations?: Labels, paused?: boolean }[]
}

/** A group with its location. The version "0" means that it must not exist yet. */
export interface Stored { namespace: string, team: string, version: string, group: RuleGroup }

// The ruler API is not below api/v1.
const pathOf = ({ namespace, team, version }: Stored, suffix = ''): string =>
  `../../config/v1/rules/${encodeURIComponent(namespace)}${suffix}?${new URLSearchParams({ team, version }).toString()}`

/** Saves a group, unless someone else has changed it. */
export const saveGroup = (server: Server, stored: Stored): Promise<unknown> => server.change('POST', pathOf(stored), stored.group)

export const deleteGroup = (server: Server, stored: Stored): Promise<unknown> => server.change('DELETE', pathOf(stored, `/${encodeURIComponent(stored.group.name)}`))
