import { usePolled, type Polled } from '../polled'
import { number, type Labels } from '../result'

/** What /api/v1/cluster/status answers. */
export interface Status {
  node: string
  nodes: Node[]
  groups: Shard[]
  plan?: { id: string, why: string, state: string, made: string, moves: number }
  moves?: Move[]
  underReplicated?: number[] // shards
  zoneWarnings?: string[]
  downZone?: string // set if groups lack a quorum only because this whole zone is down
  healing?: string // when the replicas of a node that is down will be rebuilt, or why they will not
  healingPaused?: boolean
  split?: Split
  recommendedShards?: number // set while a split is due
  settingDifferences?: SettingDifference[]
}

/** A setting that must be equal on all nodes but is not. */
export interface SettingDifference {
  setting: string
  values: { value: string, nodes: string[] }[] // the most common value first
  items?: string[] // rule groups, scrape jobs or other items that differ
  moreItems?: number
}

/** The number of shards. A split is in progress while target is greater than shards. */
export interface Split { shards: number, from: number, target: number, next: number, sharedBytes: number, error?: string }

export interface Node {
  name: string
  address: string // of the cluster port
  http?: string // the address on which it listens for HTTP
  state: string
  answers: boolean
  waits?: string
  replicas: number
  leads: number
  bytes: number
  zone?: string
  diskFull?: boolean
  health?: NodeHealth
}

/** The health record of a node. A detail completes a sentence whose subject is the node. */
export interface NodeHealth {
  problems?: { cause: string, detail: string }[]
}

/** A group: a shard, or the metadata. */
export interface Shard {
  group: string
  leader: string // NODE@INCARNATION; "": none is known
  members: Member[] | null
}

export interface Member {
  address: string // name of its node
  voter: boolean
  answers: boolean
  lag: number // entries of the log
  note?: string
}

export interface Move { shard: number, from?: string, to?: string, phase: string, error?: string, waiting?: boolean }

/** Returns the error that blocks a move, or "" if it has none or is only waiting for a node to catch up. */
export const moveError = ({ error = '', waiting }: Move): string => waiting ? '' : error

/** Sorts nodes by zone and name, so that n10 follows n9. */
export const inZoneOrder = (nodes: Node[]): Node[] =>
  nodes.toSorted((a, b) => (a.zone ?? '').localeCompare(b.zone ?? '') || a.name.localeCompare(b.name, 'en', { numeric: true }))

/** Returns the host and port of a node's web UI, or '' if they are unknown. A node that listens on all interfaces has the host of its cluster port. */
export function webHostOf({ http = '', address }: Pick<Node, 'http' | 'address'>): string {
  const port = /^(?:0\.0\.0\.0|\[::\])?(:\d+)$/.exec(http)?.[1]
  return port === undefined ? http : address.replace(/:\d+$/, port)
}

/** Reports whether a group has no leader, and too few reachable voters to elect one. */
export function lacksQuorum({ leader, members }: Shard): boolean {
  const voters = members?.filter(m => m.voter) ?? []
  return leader === '' && voters.length > 0 && voters.filter(m => m.answers).length <= voters.length / 2
}

export const leaderOf = (s: Shard): string => s.leader.split('@')[0] ?? ''

/** A metric as /api/v1/status/self_metrics tells it. */
export interface Family { name: string, metric?: { label?: { name: string, value: string }[], gauge?: { value?: number }, counter?: { value?: number } }[] }

/** Returns the sum of a gauge of this server, or of its series with a label value. It also works when nothing can be stored. */
export function useOwn(names: string[]): (name: string, labelValue?: string) => number {
  const { data } = usePolled<Family[]>('status/self_metrics', { metric_name_pattern: names.join('|') })
  return (name, labelValue) => (data?.find(f => f.name === name)?.metric ?? [])
    .filter(m => labelValue === undefined || m.label?.some(l => l.value === labelValue)).reduce((sum, m) => sum + (m.gauge?.value ?? 0), 0)
}

export interface Vector { result: { metric: Labels, value: [number, string] }[] }

/** The values of an instant query by the label node; a single server's is "". */
export const byNode = (polled: Polled<Vector>): Map<string, number> =>
  new Map(polled.data?.result.map(r => [r.metric.node ?? '', number(r.value[1])]))

/** A problem and how to fix it. */
export interface Problem { what: string, remedy: string, command?: string, manual?: string, view?: { name: string, to: string } }
