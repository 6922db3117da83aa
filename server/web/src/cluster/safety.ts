import { plural } from '../format'
import type { Health } from './problems'
import { lacksQuorum, type Shard, type Status } from './status'

/** Whether the stored data is safe and available. */
export interface Safety {
  state: 'ok' | 'ticket' | 'failing' | 'unknown' // see State
  headline: string
  detail: string
  advisesBackup?: boolean
}

/** The results of the health checks. */
export interface Evidence {
  health: Pick<Health, 'readOnly' | 'corrupt' | 'corruptWAL' | 'withheld'>
  status: Status | null // null for a standalone server
  problems: number // of any kind, including those that do not affect the data
  checks: 'running' | 'done' | 'failed'
  hasPeerMetrics: boolean // the stored metrics of the other nodes were read; only they reveal corruption there
  needsBackup: boolean // there is neither an automatic backup nor a standby
}

const affectedNodes = (gauge: ReadonlyMap<string, number>): string[] => [...gauge].filter(([, value]) => value > 0).map(([node]) => node)

const availableVoters = ({ members }: Shard): number => (members ?? []).filter(m => m.voter && m.answers).length

/** Reports whether a group keeps its quorum if one more of its voters fails. */
const toleratesFailure = (g: Shard): boolean => availableVoters(g) - 1 > (g.members ?? []).filter(m => m.voter).length / 2

const attention = (problems: number): string => `${plural(problems, 'problem needs', 'problems need')} attention.`

/** Returns the most severe finding about the data. It calls the data safe only after all checks have returned. */
export function safetyOf(evidence: Evidence): Safety {
  const { health, status, checks } = evidence
  if (checks === 'failed') return { state: 'unknown', headline: 'The state of the data is unknown', detail: 'The health checks have failed or timed out.' }

  if (affectedNodes(health.withheld).length > 0) {
    return { state: 'failing', headline: 'A deletion waits for confirmation', detail: 'The retention settings would delete a large share of the samples.' }
  }

  const found = status ? clusterSafety(status, evidence) : standaloneSafety(evidence)
  const reassuresEarly = checks === 'running' && found.state !== 'failing'
  return reassuresEarly ? { state: 'unknown', headline: 'Checking the data…', detail: 'Waiting for the health checks.' } : found
}

function standaloneSafety({ health, problems, needsBackup }: Evidence): Safety {
  if (affectedNodes(health.corrupt).length > 0) {
    return { state: 'failing', headline: 'Some data is corrupt', detail: 'A standalone server has no replica from which to repair it.' }
  }
  if (affectedNodes(health.corruptWAL).length > 0) {
    return { state: 'failing', headline: 'Some samples may be lost', detail: 'The WAL was corrupt when the server started.' }
  }
  if (affectedNodes(health.readOnly).length > 0) {
    return { state: 'failing', headline: 'Writes are rejected', detail: 'The disk is almost full. The stored data is safe, and can be queried.' }
  }

  const condition = problems === 0 ? 'The server is healthy.' : attention(problems)
  return {
    state: problems === 0 ? 'ok' : 'ticket',
    headline: 'The stored data is intact',
    detail: `${condition} Samples are synced to disk before they are acknowledged, but are not replicated.`,
    advisesBackup: needsBackup,
  }
}

function clusterSafety({ nodes, groups, underReplicated = [] }: Status, { health, problems, hasPeerMetrics }: Evidence): Safety {
  const down = nodes.filter(n => !n.answers).map(n => n.name)
  const outage = down.length === 0 ? '' : `${down.length} of ${plural(nodes.length, 'node')} ${down.length === 1 ? 'is' : 'are'} unreachable. `

  const leaderless = groups.filter(g => g.leader === '')
  if (leaderless.length > 0) {
    const cause = leaderless.some(lacksQuorum) ? 'no quorum' : 'no leader'
    const affected = `${leaderless.length} of ${plural(groups.length, 'Raft group')} ${leaderless.length === 1 ? 'has' : 'have'} ${cause}.`
    return { state: 'failing', headline: 'Writes are rejected', detail: `${outage}${affected} No acknowledged sample is lost as long as the disks of the nodes are intact.` }
  }

  const corrupt = affectedNodes(health.corrupt)
  if (corrupt.length > 0) {
    return { state: 'failing', headline: 'A replica is corrupt', detail: `${outage}The corrupt blocks on ${corrupt.join(', ')} are restored from other replicas that have them.` }
  }

  const full = affectedNodes(health.readOnly)
  if (full.length > 0) {
    return { state: 'failing', headline: 'The stored data is safe, but a disk is full', detail: `${outage}There is no space for new samples on ${full.join(', ')}.` }
  }

  const fewest = Math.min(...groups.filter(g => g.group.startsWith('shard')).map(availableVoters))
  if (fewest < 2) {
    return { state: 'ticket', headline: 'Some data is not replicated', detail: `${outage}At least one shard has only one available replica. If its disk fails, data is lost.` }
  }

  if (underReplicated.length > 0 || !groups.every(toleratesFailure)) {
    return {
      state: 'ticket',
      headline: 'The data is safe, but another failure can stop writes',
      detail: `${outage}Reads and writes continue. Every shard has at least ${plural(fewest, 'available replica')}.`,
    }
  }

  if (!hasPeerMetrics) {
    return {
      state: problems === 0 ? 'unknown' : 'ticket',
      headline: 'The data is replicated, but not fully checked',
      detail: `${outage}The other nodes were not checked for corruption, because their stored metrics are unavailable.`,
    }
  }

  const condition = problems === 0 ? `${plural(nodes.length, 'node')}, all healthy.` : attention(problems)
  return {
    state: problems === 0 ? 'ok' : 'ticket',
    headline: 'The data is safe',
    detail: `${outage}${condition} Every shard is fully replicated, and stays available if one of its nodes fails.`,
  }
}
