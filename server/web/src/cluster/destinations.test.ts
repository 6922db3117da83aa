import { expect, test } from 'vitest'
import { destinationMetrics, destinations } from './destinations'
import type { Sample } from './losses'

const sample = (metric: keyof typeof destinationMetrics, destination: string, node: string, value: number): Sample =>
  ({ labels: { __name__: destinationMetrics[metric], destination, node }, value })

test('counters are added up over the nodes, and the lag is that of the connected node', () => {
  const own = [sample('lag', 'b', 'n1', 4), sample('rejected', 'b', 'n1', 2)]
  const stored = [sample('lag', 'b', 'n2', 900), sample('rejected', 'b', 'n1', 1), sample('rejected', 'b', 'n2', 5), sample('lag', 'a', 'n2', 70)]
  expect(destinations(own, stored, 'n1')).toEqual([{ name: 'b', lag: 4, sent: 0, rejected: 7, expired: 0 }])
})

test('a standalone server ignores stored metrics, which another server may have forwarded', () => {
  expect(destinations([sample('lag', 'a', '', 1)], [sample('rejected', 'a', 'n2', 70)], '')[0]?.rejected).toBe(0)
})
