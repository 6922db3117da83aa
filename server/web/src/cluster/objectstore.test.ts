import { expect, test } from 'vitest'
import { backupSummary, objectStoreProblems, type ObjectStoreHealth } from './objectstore'

const byNode = (...values: number[]): Map<string, number> => new Map(values.map((v, i) => [`n${i + 1}`, v]))
const healthy: ObjectStoreHealth = { age: byNode(3, 42.4), restorable: byNode(1, 1), failing: byNode(0, 0), node: 'n1', notifications: ['Configuration reload has failed.'] }

test('the summary shows the oldest recovery point', () => {
  expect(backupSummary(healthy)).toBe('Continuous backup: the recovery point is 42s old.')
  expect(backupSummary({ ...healthy, age: byNode(0, 0) })).toContain('up to date')
  expect(backupSummary({ ...healthy, restorable: byNode(1, 0) })).toContain('no backup that can be restored')
  expect(backupSummary({ ...healthy, age: byNode() })).toBe('')
})

test('each failure is listed once', () => {
  expect(objectStoreProblems(healthy)).toEqual([])
  const failing = { ...healthy, age: byNode(400, 500), failing: byNode(1, 1), notifications: ['Object store: access denied.'] }
  expect(objectStoreProblems(failing).map(p => p.what)).toEqual([
    'Object store: access denied.', 'Uploads from n2 to the object store are failing.', 'The continuous backup is behind, so a restore would lose recent data.',
  ])
})
