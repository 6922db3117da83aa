import { expect, test } from 'vitest'
import { eachSeries, glance } from './queries'

test.each([
  [{ name: 'requests_total' }, undefined, 'sum(rate(requests_total[5m]))'],
  [{ name: 'requests_total' }, 'service', 'sum by (service) (rate(requests_total[5m]))'],
  [{ name: 'queue.size' }, 'k8s.pod', 'avg by ("k8s.pod") ({"queue.size"})'],
  [{ name: 'latency_bucket', type: 'histogram' }, 'job', 'histogram_quantile(0.99, sum by (job, le) (rate(latency_bucket[5m])))'],
  [{ name: 'latency', type: 'histogram' }, undefined, 'histogram_quantile(0.99, sum by (le) (rate(latency_bucket[5m])))'],
  [{ name: 'latency_bucket', type: 'histogram' }, 'le', 'sum by (le) (rate(latency_bucket[5m]))'],
])('the summary of %o by %s', (metric, label, want) => {
  expect(glance(metric, label)).toBe(want)
})

test('the series of a counter are graphed as rates', () => {
  expect(eachSeries({ name: 'requests_total' }, 'code="500"')).toBe('rate(requests_total{code="500"}[5m])')
  expect(eachSeries({ name: 'queue.size' }, 'job="a"')).toBe('{"queue.size", job="a"}')
})
