import { plural } from '../format'
import type { Labels } from '../result'
import { labelFilter } from '../labelfilter'

/** A target that relabeling dropped. */
export interface DroppedTarget { scrapePool: string, discoveredLabels: Labels }

/** A target that is being scraped. */
export interface ActiveTarget extends DroppedTarget {
  labels: Labels
  scrapeUrl: string
  health: 'up' | 'down' | 'unknown'
  lastError: string // also set for a target that is up if its samples were not stored
  lastScrape: string
  lastScrapeDuration: number // seconds
  scrapeInterval: string
  scrapeTimeout: string
  node?: string // only in a cluster
}

export type Target = ActiveTarget | DroppedTarget

/** The response of /api/v1/targets. */
export interface TargetList { activeTargets: ActiveTarget[], droppedTargets: DroppedTarget[], droppedTargetCounts: Record<string, number> | null }

/** The states of a target, in the order in which targets are listed. "error" is a target that is up and has an error. */
export const states = ['down', 'error', 'unknown', 'up', 'dropped'] as const
export type TargetState = typeof states[number]

export const isActive = (t: Target): t is ActiveTarget => 'health' in t

export const stateOf = (t: Target): TargetState => !isActive(t) ? 'dropped' : t.health === 'up' && t.lastError !== '' ? 'error' : t.health

export const addressOf = (t: Target): string => isActive(t) ? t.scrapeUrl : t.discoveredLabels.__address__ ?? ''

/** A scrape pool with all of its targets, regardless of filters. */
export interface Pool { name: string, active: ActiveTarget[], dropped: DroppedTarget[], droppedCount: number }

const rank = (t: Target): number => states.indexOf(stateOf(t))

/** Groups targets by pool, including pools without targets. Failing targets and their pools come first. */
export function poolsOf(names: string[], active: ActiveTarget[], dropped: TargetList | null): Pool[] {
  const pools = new Map<string, Pool>()
  const pool = (name: string): Pool => {
    let found = pools.get(name)
    if (!found) pools.set(name, found = { name, active: [], dropped: [], droppedCount: dropped?.droppedTargetCounts?.[name] ?? 0 })
    return found
  }
  names.forEach(pool)
  for (const t of active.toSorted((a, b) => rank(a) - rank(b))) pool(t.scrapePool).active.push(t)
  for (const t of dropped?.droppedTargets ?? []) pool(t.scrapePool).dropped.push(t)
  const severity = ({ active: [worst] }: Pool): number => Math.min(worst ? rank(worst) : Infinity, states.indexOf('unknown'))
  return [...pools.values()].sort((a, b) => severity(a) - severity(b))
}

/** The filters of the targets view. An empty string disables a filter. Dropped targets are listed only if health is "dropped". */
export interface Filters { search: string, health: string, pool: string }

/** A row of the list: a target, or the heading of a pool. Keys are unique and do not depend on the filters. */
export interface Line { key: string, pool: Pool, target?: Target }

/** Returns the rows that match the filters. */
export function linesOf(pools: Pool[], { search, health, pool: only }: Filters): Line[] {
  const matches = labelFilter(search)
  return pools.filter(p => only === '' || p.name === only).flatMap((pool): Line[] => {
    const seen = new Map<string, number>()
    const lines = (health === 'dropped' ? pool.dropped : pool.active).flatMap((target: Target) => {
      const name = `${pool.name} ${addressOf(target)}${isActive(target) ? ` ${Object.values(target.labels).join(' ')}` : ''}`
      const duplicates = seen.get(name) ?? 0
      seen.set(name, duplicates + 1)
      const found = isActive(target) ? matches(target.labels, pool.name, target.scrapeUrl, target.lastError, target.node ?? '') : matches(target.discoveredLabels, pool.name)
      return found && (health === '' || stateOf(target) === health) ? [{ key: `${name} ${duplicates}`, pool, target }] : []
    })
    return lines.length > 0 || search === '' && health === '' ? [{ key: pool.name, pool }, ...lines] : []
  })
}

const maxNamedPools = 3

/** Describes the targets that are in a state, such as "2 of 40 scrape targets", and names their pools. It returns null if there are none. */
export function summarize(active: ActiveTarget[], state: TargetState): { count: number, targets: string, pools: string } | null {
  const found = active.filter(t => stateOf(t) === state)
  if (found.length === 0) return null
  const pools = [...new Set(found.map(t => t.scrapePool))]
  const others = pools.length > maxNamedPools ? ` and ${plural(pools.length - maxNamedPools, 'other pool')}` : ''
  return { count: found.length, targets: `${found.length.toLocaleString('en')} of ${plural(active.length, 'scrape target')}`, pools: pools.slice(0, maxNamedPools).join(', ') + others }
}
