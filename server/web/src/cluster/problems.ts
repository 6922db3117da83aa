import { duration, plural, short } from '../format'
import { manualLink } from '../manual'
import { summarize, type ActiveTarget } from '../targets/model'
import { objectStoreProblems, type ObjectStoreHealth } from './objectstore'
import { near, type Quota } from './quotas'
import { lacksQuorum, moveError, type Node, type Problem, type Status } from './status'

/** Health indicators by node name. The name of a standalone server is "". */
export interface Health {
  readOnly: ReadonlyMap<string, number>
  corrupt: ReadonlyMap<string, number> // blocks
  withheld: ReadonlyMap<string, number> // samples whose deletion waits for a confirmation; replicas report the same samples
  backupSucceeded: ReadonlyMap<string, number> // 0 if the last scheduled backup failed
  corruptWAL: ReadonlyMap<string, number>
  objectStore: ObjectStoreHealth
  unreachable: { url: string, error?: string }[] // Alertmanagers
  losses: Problem[]
  notifications: string[] // of the connected node
  targets: ActiveTarget[]
  quotas: Quota[]
  free: ReadonlyMap<string, number> // bytes of disk
  full: ReadonlyMap<string, number> // seconds until the disk is full
  reloaded: boolean // whether the last configuration reload succeeded
}

const diskWarningTime = 14 * 86400 // seconds; report a disk that will be full within this time

const at = (node: string): string => node === '' ? '' : ` on ${node}`

/** Returns all current problems, most severe first. */
export const problems = (health: Health, status: Status | null): Problem[] => [...status ? clusterProblems(status) : [], ...lossProblems(health), ...objectStoreProblems(health.objectStore), ...serverProblems(health, status !== null), ...targetProblems(health.targets), ...status ? moveProblems(status) : []]

const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1).replaceAll('`', '')}.`

function unreachableRemedy({ name, replicas }: Node, quorumLost: boolean, noSpare: boolean): Omit<Problem, 'what'> {
  if (quorumLost) return { remedy: 'Restart the node if you can.' }
  if (replicas === 0) return { remedy: 'It has no replicas: any that it had were rebuilt on other nodes. Restart it and rebalance, or remove it:', command: `strandline cluster remove ${name}`, manual: manualLink('cluster', 'automatic-healing') }
  if (noSpare) return { remedy: 'Restart the node, and it will catch up automatically. If its host is permanently lost, start a new node with cluster-join, and run:', command: `strandline cluster replace ${name} NEW_NODE`, manual: manualLink('cluster', 'replacing-a-node') }
  return { remedy: 'Restart the node, and it will catch up automatically. If it is permanently lost, remove it and re-replicate its shards:', command: `strandline cluster remove ${name} --force && strandline cluster rebalance`, manual: manualLink('cluster', 'failures-and-automatic-repair') }
}

function quorumRemedy(downZone: string | undefined): Omit<Problem, 'what'> {
  if (downZone) return { remedy: `Zone ${downZone} is down. Writes resume when it returns.`, manual: manualLink('cluster', 'zone-failures-during-a-move') }
  return { remedy: 'Restart the unreachable nodes. If they are permanently lost, run this with the URL of a surviving node:', command: 'strandline cluster recover --server URL', manual: manualLink('cluster', 'recovering-from-permanent-loss-of-quorum') }
}

const checkNetwork = 'Check the firewall rules and network policies for the cluster port.'

/** Remedies by cause. Other checks report a node that is down or has a full disk. */
const healthRemedies: Readonly<Record<string, string>> = {
  isolated: checkNetwork, inbound: checkNetwork, outbound: checkNetwork, link: checkNetwork,
  slow: 'Check its network and CPU load.',
  targets: 'Check its DNS and firewall for the addresses in its server log.',
  unstable: 'Check whether it is throttled, swapping or crashing.',
  clock: 'Synchronize its clock, for example with NTP.',
  alertmanager: 'Check that Alertmanager is running, and that this node can connect to it.',
  discovery: 'Check that it can reach the discovery source, such as the Kubernetes API server.',
}

const healthProblems = ({ name, health }: Node): Problem[] => (health?.problems ?? [])
  .filter(p => p.cause !== 'down' && p.cause !== 'disk')
  .map(p => ({ what: `${name} ${p.detail}.`, remedy: healthRemedies[p.cause] ?? '', manual: manualLink('cluster', 'node-health') }))

/** Reports whether a node is running, although the connected node may be unable to reach it. */
const isRunning = ({ answers, health }: Node): boolean => answers || (health?.problems ?? []).some(p => p.cause === 'inbound' || p.cause === 'link')

/** Reports whether shards lack replicas that no node can take over, because every running member already stores these shards. */
function lacksSpareNode({ nodes, groups, underReplicated = [] }: Status): boolean {
  const affected = groups.filter(g => underReplicated.some(shard => g.group === `shard ${shard}`))
  const running = nodes.filter(n => isRunning(n) && n.state === 'member')
  return affected.length > 0 && affected.every(g => running.every(n => g.members?.some(m => m.address === n.name)))
}

function replicationRemedy({ nodes, healing }: Status, noSpare: boolean): Omit<Problem, 'what'> {
  if (nodes.every(n => n.answers)) return { remedy: 'Make sure that the cluster has at least three nodes, then run:', command: 'strandline cluster rebalance' }
  if (noSpare) return { remedy: 'There is no spare node on which to rebuild the missing replicas, so they stay missing until the node returns or is replaced.' }
  return { remedy: healing ? sentence(healing) : '' }
}

export function clusterProblems(status: Status): Problem[] {
  const { nodes, groups, underReplicated = [], zoneWarnings = [], downZone, healingPaused, settingDifferences = [] } = status
  const noSpare = lacksSpareNode(status)
  const found: Problem[] = []
  const blocked = groups.filter(lacksQuorum).map(g => g.group)
  if (blocked.length > 0) found.push({ what: `No quorum for ${blocked.join(', ')}. Affected writes are rejected, and senders will retry.`, ...quorumRemedy(downZone) })
  const leaderless = groups.filter(g => g.leader === '' && !lacksQuorum(g)).map(g => g.group)
  if (leaderless.length > 0) found.push({ what: `No leader for ${leaderless.join(', ')}. Affected writes are rejected, and senders will retry.`, remedy: 'A quorum of replicas must be running and able to reach each other.' })
  for (const n of nodes) {
    if (n.waits) found.push({ what: `${n.name} is starting: ${n.waits}`, remedy: '' })
    else if (!isRunning(n)) found.push({ what: `${n.name} is unreachable.`, ...unreachableRemedy(n, blocked.length > 0, noSpare) })
    found.push(...healthProblems(n))
  }
  if (underReplicated.length > 0) {
    const what = `${plural(underReplicated.length, 'shard')} ${underReplicated.length === 1 ? 'has' : 'have'} fewer than three available replicas.`
    found.push({ what, ...replicationRemedy(status, noSpare && blocked.length === 0), manual: manualLink('cluster', 'automatic-healing') })
  }
  if (healingPaused) found.push({ what: 'Automatic healing is paused.', remedy: 'After the maintenance, run:', command: 'strandline cluster resume-healing' })
  if (settingDifferences.length > 0) found.push({ what: `Settings differ between nodes: ${settingDifferences.map(d => d.setting).join(', ')}.`, remedy: 'This is expected during a rolling change. Otherwise, give all nodes the same values, then reload or restart them.', manual: manualLink('cluster', 'settings-that-must-be-equal') })
  for (const warning of zoneWarnings) found.push({ what: sentence(warning), remedy: '', manual: manualLink('cluster', 'zones') })
  return [...found, ...replicaProblems(groups)]
}

/**
 * Returns one problem for each node and kind of note, because a full disk affects all replicas of a node.
 * The kind is the text before the details, which follow a colon.
 */
function replicaProblems(groups: Status['groups']): Problem[] {
  const byKind = new Map<string, { what: string, others: string[] }>()
  for (const { group, members } of groups) {
    for (const { address, note } of members ?? []) {
      if (!note) continue
      const key = `${address} ${note.split(': ')[0] ?? ''}`
      const first = byKind.get(key)
      if (first) first.others.push(group)
      else byKind.set(key, { what: `The replica of ${group} on ${address} ${note}.`, others: [] })
    }
  }
  return [...byKind.values()].map(({ what, others }) => ({ what, remedy: others.length > 0 ? `The same applies to ${others.join(', ')}.` : '' }))
}

function lossProblems({ unreachable, losses, backupSucceeded, corruptWAL, notifications }: Health): Problem[] {
  const found: Problem[] = unreachable.map(m => ({ what: `Alertmanager ${m.url} is unreachable, so it receives no alerts.`, remedy: 'Check the alertmanagers setting, and that Alertmanager is running. The error is:', command: m.error ?? '' }))
  for (const [node, ok] of backupSucceeded) if (ok === 0) found.push({ what: `The last scheduled backup${at(node)} failed.`, remedy: 'Check the backup-dir setting and the free space on its disk. The server log shows the cause.', manual: manualLink('backup', 'scheduled-backups') })
  for (const [node, n] of corruptWAL) if (n > 0) found.push({ what: `WAL corruption was detected${at(node)} at startup.`, remedy: 'Check the disk. The startup messages in the server log show which samples were lost.', manual: manualLink('recovery') })
  return [...found, ...notificationProblems(notifications), ...losses]
}

/** The prefixes of notifications about conditions that other checks report. */
const reportedElsewhere = ['Configuration reload has failed', 'The disk is nearly full', 'Object store: ', 'The continuous backup is behind', 'Nodes differ in ', 'Unhealthy node: ']

export function notificationProblems(notifications: string[]): Problem[] {
  return notifications.filter(text => !reportedElsewhere.some(prefix => text.startsWith(prefix))).map(what => {
    if (what.startsWith('Scraping:')) return { what, remedy: '', manual: manualLink('errors', 'scraping') }
    if (what.startsWith('Kubernetes:')) return { what, remedy: '', manual: manualLink('errors', 'kubernetes-discovery') }
    return what.includes('Kafka') ? { what, remedy: '', manual: manualLink('ingestion', 'monitoring') } : { what, remedy: '' }
  })
}

function serverProblems({ readOnly, corrupt, withheld, quotas, free, full, reloaded }: Health, clustered: boolean): Problem[] {
  const found: Problem[] = []
  for (const [node, is] of readOnly) if (is > 0) found.push({ what: `The disk${at(node)} is almost full, so writes are rejected.`, remedy: 'Free up disk space or shorten the retention period. Writes resume automatically.' })
  for (const [node, n] of corrupt) {
    if (n > 0) found.push({
      what: `${plural(n, 'block')}${at(node)} ${n === 1 ? 'is' : 'are'} corrupt or missing. Queries that read ${n === 1 ? 'it' : 'them'} will fail.`,
      ...clustered ? { remedy: 'The data is restored from another replica automatically.' } : { remedy: 'Check which data is affected, then restore it from a backup or discard it:', command: 'strandline recover', manual: manualLink('recovery', 'corrupt-blocks') },
    })
  }
  const expiring = Math.max(0, ...withheld.values())
  if (expiring > 0) found.push({ what: `The retention settings would delete or downsample ${plural(expiring, 'sample')}, and wait for a confirmation.`, remedy: 'To keep the data, set a longer retention on every node. To delete it, run strandline retention confirm.', manual: manualLink('retention', 'confirming-a-reduction') })
  for (const [node, left] of full) {
    if (left < diskWarningTime && !readOnly.get(node)) found.push({ what: `The disk${at(node)} will be full in about ${span(left)} at the growth rate of the last 24 hours (${short(free.get(node) ?? null, 'bytes')} free).`, remedy: 'Add disk space or shorten the retention period.' })
  }
  for (const { name, limit, used } of quotas) if (used > near) found.push({ what: `${name} ${used < 1 ? 'is near' : 'has reached'} its ${limit} limit. Requests over the limit are delayed or rejected.`, remedy: 'Raise the limit in the configuration file, or reduce the load from this client.', manual: manualLink('configuration', 'per-client-limits') })
  if (!reloaded) found.push({ what: 'The last configuration reload failed. The previous configuration remains in effect.', remedy: 'Fix the errors that this command reports, then reload with SIGHUP:', command: 'strandline check config FILE' })
  return found
}

function targetProblems(targets: ActiveTarget[]): Problem[] {
  const found: Problem[] = []
  const [down, failing] = [summarize(targets, 'down'), summarize(targets, 'error')]
  if (down) found.push({ what: `${down.targets} ${down.count === 1 ? 'is' : 'are'} down (${down.pools}).`, remedy: '', view: { name: 'Show the targets', to: 'targets?health=down' } })
  if (failing) found.push({ what: `Samples of ${failing.targets} were not stored (${failing.pools}).`, remedy: '', view: { name: 'Show the errors', to: 'targets?health=error' } })
  return found
}

function moveProblems({ nodes, plan, moves = [], split }: Status): Problem[] {
  const open = plan !== undefined && plan.state !== 'done' && plan.state !== 'cancelled'
  return [
    ...moves.filter(m => moveError(m) !== '' && plan?.state !== 'paused').map(m => ({ what: `The move of shard ${m.shard} is blocked: ${moveError(m)}`, remedy: 'The move is retried automatically.' })),
    ...split?.error ? [{ what: `The shard split is blocked: ${split.error}`, remedy: 'It is retried automatically.' }] : [],
    ...nodes.filter(n => n.state === 'draining' && n.replicas > 0 && !open).map(n => ({ what: `${n.name} is marked as draining, but no shard moves are in progress.`, remedy: 'To keep the node, run strandline cluster add. To continue draining, run:', command: 'strandline cluster rebalance' })),
  ]
}

/** A time to come, roughly. */
export const span = (s: number): string => s > 2 * 86400 ? plural(Math.round(s / 86400), 'day') : duration(Math.max(60, Math.round(s / 60) * 60))
