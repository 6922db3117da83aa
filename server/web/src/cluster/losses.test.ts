import { expect, test } from 'vitest'
import { increases, losses, type Sample } from './losses'

const sample = (name: string, value: number, labels = {}): Sample => ({ labels: { __name__: `strandline_${name}_total`, ...labels }, value })

test('increases handles new, unchanged and reset counters', () => {
  const now = [sample('a', 3), sample('b', 5), sample('c', 2), sample('d', 9)]
  expect(increases(now, [sample('b', 5), sample('c', 7), sample('d', 8)]).map(s => s.value)).toEqual([3, 0, 2, 1])
})

test('losses are added up per node, and harmless series are ignored', () => {
  expect(losses([
    sample('rule_evaluation_failures', 2, { rule_group: 'a', node: 'n1' }),
    sample('rule_evaluation_failures', 3, { rule_group: 'b', node: 'n1' }),
    sample('rule_evaluation_failures', 1, { rule_group: 'a', node: 'n2' }),
    sample('samples_too_old', 0),
    sample('webhook_dropped', 4, { reason: 'orphaned' }),
    sample('http_requests', 9, { route: 'write', code: '204' }),
    sample('http_requests', 9, { route: 'query', code: '400' }),
    sample('http_requests', 7, { route: 'write', code: '401' }),
  ], 'today').map(p => p.what)).toEqual([
    '5 rule evaluations failed on n1 today.', '1 rule evaluation failed on n2 today.', '7 write requests failed with HTTP status 401 today.',
  ])
})
