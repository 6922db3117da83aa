import { expect, test } from 'vitest'
import { clusterSeriesUsage, limitUsage } from './limits'

test('a limit of one server is compared with its own count', () => {
  expect(limitUsage(1200, 5000)).toEqual({ used: 1200, text: '1,200 of 5,000' })
  expect(limitUsage(1200, 0).text).toBe('1,200 (no limit)')
})

test('the series limit of a cluster is not compared with the count of one node', () => {
  // The node stores three of eight shards.
  expect(clusterSeriesUsage(3000, 0.8, 10_000)).toEqual({ used: 8000, text: 'About 8,000 of 10,000 in the cluster' })
  expect(clusterSeriesUsage(3000, 0, 0).text).toBe('3,000 on this node (no limit)')
  expect(clusterSeriesUsage(0, 0, 10_000).text).toBe('None on this node; the limit of the cluster is 10,000')
})
