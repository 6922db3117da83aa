import { expect, test } from 'vitest'
import { safetyOf, type Evidence } from './safety'
import type { Status } from './status'

const none = new Map<string, number>()
const health = { readOnly: none, corrupt: none, corruptWAL: none, withheld: none }
const judge = (evidence: Partial<Evidence>) => safetyOf({ health, status: null, problems: 0, checks: 'done', hasPeerMetrics: true, needsBackup: false, ...evidence })

/** Returns the status of three nodes with one shard. */
function trio(...down: string[]): Status {
  const nodes = ['n1', 'n2', 'n3'].map(name => ({ name, address: '', state: 'member', answers: !down.includes(name), replicas: 1, leads: 0, bytes: 0 }))
  const members = nodes.map(n => ({ address: n.name, voter: true, answers: n.answers, lag: 0 }))
  return { node: 'n1', nodes, groups: [{ group: 'shard 0', leader: down.length < 2 ? 'n1@1' : '', members }], underReplicated: down.length > 0 ? [0] : [] }
}

test('the safety of a cluster follows its quorum', () => {
  expect(judge({ status: trio() })).toMatchObject({ state: 'ok', headline: 'The data is safe' })
  expect(judge({ status: trio('n3'), problems: 2 })).toEqual({
    state: 'ticket',
    headline: 'The data is safe, but another failure can stop writes',
    detail: '1 of 3 nodes is unreachable. Reads and writes continue. Every shard has at least 2 available replicas.',
  })

  const lost = judge({ status: trio('n2', 'n3'), problems: 4 })
  expect(lost).toMatchObject({ state: 'failing', headline: 'Writes are rejected' })
  expect(lost.detail).toContain('1 of 1 Raft group has no quorum')
})

test.each([
  ['corrupt', 'Some data is corrupt'],
  ['corruptWAL', 'Some samples may be lost'],
  ['readOnly', 'Writes are rejected'],
  ['withheld', 'A deletion waits for confirmation'],
])('a standalone server reports %s', (gauge, headline) => {
  expect(judge({ health: { ...health, [gauge]: new Map([['', 1]]) } })).toMatchObject({ state: 'failing', headline })
})

test('a server with other problems is not called healthy', () => {
  expect(judge({}).detail).toContain('The server is healthy')
  expect(judge({ problems: 1 }).detail).toMatch(/^1 problem needs attention/)
})

test('the data is not called safe without evidence, but a failure is reported immediately', () => {
  expect(judge({ status: trio(), checks: 'running' }).state).toBe('unknown')
  expect(judge({ status: trio(), checks: 'failed' }).state).toBe('unknown')
  expect(judge({ status: trio('n2', 'n3'), checks: 'running' }).state).toBe('failing')
})

test('a cluster is not called safe without the metrics of its other nodes', () => {
  expect(judge({ status: trio(), hasPeerMetrics: false }).state).toBe('unknown')
  expect(judge({ status: trio('n2', 'n3'), hasPeerMetrics: false }).state).toBe('failing')
  expect(judge({ hasPeerMetrics: false }).state).toBe('ok')
})

test('a shard with one replica is not called safe', () => {
  const status = trio()
  status.groups.push({ group: 'shard 1', leader: 'n1@1', members: [{ address: 'n1', voter: true, answers: true, lag: 0 }] })
  expect(judge({ status }).headline).toBe('Some data is not replicated')
})
