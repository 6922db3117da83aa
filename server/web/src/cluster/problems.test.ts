import { expect, test } from 'vitest'
import { clusterProblems, notificationProblems } from './problems'

/** Returns the commands that are recommended for one shard on n1, n2 and n3 while some of four nodes are down. */
function commands(leader: string, ...down: string[]): string[] {
  const nodes = ['n1', 'n2', 'n3', 'n4'].map(name => ({ name, address: '', state: 'member', answers: !down.includes(name), replicas: name === 'n4' ? 0 : 1, leads: 0, bytes: 0 }))
  const members = nodes.slice(0, 3).map(n => ({ address: n.name, voter: true, answers: n.answers, lag: 0 }))
  return clusterProblems({ node: 'n1', nodes, groups: [{ group: 'shard 0', leader, members }] }).flatMap(p => p.command ?? [])
}

test('the remedy for an unreachable node depends on its replicas and the quorum', () => {
  expect(commands('', 'n2')).toEqual(['strandline cluster remove n2 --force && strandline cluster rebalance'])
  expect(commands('', 'n2', 'n3')).toEqual(['strandline cluster recover --server URL'])
  expect(commands('n1', 'n4')).toEqual(['strandline cluster remove n4'])
})

test('the conditions for healing are listed only if there is a spare node', () => {
  const healing = 'the replicas on n3 are not being rebuilt because no other node can receive them: it needs enough space'
  const advice = (...names: string[]): string[] => {
    const nodes = names.map(name => ({ name, address: '', state: 'member', answers: name !== 'n3', replicas: 1, leads: 0, bytes: 0 }))
    const members = nodes.slice(0, 3).map(n => ({ address: n.name, voter: true, answers: n.answers, lag: 0 }))
    return clusterProblems({ node: 'n1', nodes, groups: [{ group: 'shard 0', leader: 'n1', members }], underReplicated: [0], healing }).map(p => p.command ?? p.remedy)
  }
  expect(advice('n1', 'n2', 'n3')).toEqual(['strandline cluster replace n3 NEW_NODE', expect.stringMatching(/^There is no spare node/)])
  expect(advice('n1', 'n2', 'n3', 'n4')).toEqual([expect.stringContaining('remove n3'), expect.stringContaining('enough space')])
})

test('recovery is not recommended for a zone that is down', () => {
  const members = ['n1', 'n2', 'n3', 'n4'].map((address, i) => ({ address, voter: true, answers: i > 1, lag: 0 }))
  const found = clusterProblems({ node: 'n3', nodes: [], groups: [{ group: 'shard 0', leader: '', members }], downZone: 'a' })
  expect(found.map(p => [p.remedy, p.command])).toEqual([['Zone a is down. Writes resume when it returns.', undefined]])
})

test('a sick node is named with its cause, and its removal is not recommended', () => {
  const problems = [{ cause: 'inbound', detail: 'does not accept connections from n1, n2' }]
  const node = { name: 'n3', address: '', state: 'member', answers: false, replicas: 1, leads: 0, bytes: 0, health: { problems } }
  const found = clusterProblems({ node: 'n1', nodes: [node], groups: [] })
  expect(found.map(p => [p.what, p.command])).toEqual([['n3 does not accept connections from n1, n2.', undefined]])
  expect(notificationProblems(['Unhealthy node: n3 does not accept connections from n1, n2.'])).toEqual([])
})

test('replicas of one node with the same kind of note are one problem', () => {
  const members = (shard: number) => [
    { address: 'n1', voter: true, answers: true, lag: 0, note: `is outdated: ${shard} bytes are needed` },
    { address: 'n2', voter: true, answers: true, lag: 0, note: shard === 1 ? 'is outdated: no space' : '' },
    { address: 'n3', voter: true, answers: true, lag: 0 },
  ]
  const groups = [0, 1, 2].map(shard => ({ group: `shard ${shard}`, leader: 'n3', members: members(shard) }))
  expect(clusterProblems({ node: 'n1', nodes: [], groups }).map(p => [p.what, p.remedy])).toEqual([
    ['The replica of shard 0 on n1 is outdated: 0 bytes are needed.', 'The same applies to shard 1, shard 2.'],
    ['The replica of shard 1 on n2 is outdated: no space.', ''],
  ])
})

test('differing settings are one problem', () => {
  const settingDifferences = ['retention', 'rule-files'].map(setting => ({ setting, values: [] }))
  expect(clusterProblems({ node: 'n1', nodes: [], groups: [], settingDifferences }).map(p => p.what)).toEqual(['Settings differ between nodes: retention, rule-files.'])
})

test('a notification is a problem unless another check reports its condition', () => {
  const shown = ['The object-store tier is failing: access denied', 'Scraping: discovery failed.']
  expect(notificationProblems([...shown, 'Configuration reload has failed.', 'Nodes differ in rule-files: (differing: Kafka).']).map(p => p.what)).toEqual(shown)
})
