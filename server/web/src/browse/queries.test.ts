import { expect, test } from 'vitest'
import { eachSeries, glance } from './queries'

test.each([
  [{ name: 'requests_total', type: 'counter' }, undefined, 'sum(rate(requests_total[5m]))'],
  [{ name: 'requests_total', type: 'counter' }, 'service', 'sum by (service) (rate(requests_total[5m]))'],
  [{ name: 'queue.size', type: 'gauge' }, 'k8s.pod', 'avg by ("k8s.pod") ({"queue.size"})'],
  [{ name: 'worker_thread_count', type: 'gauge' }, undefined, 'avg(worker_thread_count)'],
  [{ name: 'disk_bytes_total', type: 'gauge' }, undefined, 'avg(disk_bytes_total)'],
  [{ name: 'latency_bucket', type: 'histogram' }, 'job', 'histogram_quantile(0.99, sum by (job, le) (rate(latency_bucket[5m])))'],
  [{ name: 'latency_bucket', type: 'histogram' }, 'le', 'sum by (le) (rate(latency_bucket[5m]))'],
  [{ name: 'latency_count', type: 'histogram' }, undefined, 'sum(rate(latency_count[5m]))'],
  [{ name: 'latency', type: 'histogram' }, undefined, 'histogram_quantile(0.99, sum(rate(latency[5m])))'],
  [{ name: 'latency', type: 'histogram' }, 'job', 'histogram_quantile(0.99, sum by (job) (rate(latency[5m])))'],
  [{ name: 'waiting', type: 'gaugehistogram' }, undefined, 'histogram_quantile(0.99, sum(waiting))'],
  [{ name: 'waiting_bucket', type: 'gaugehistogram' }, undefined, 'histogram_quantile(0.99, sum by (le) (waiting_bucket))'],
  [{ name: 'pause', type: 'summary' }, 'quantile', 'avg by (quantile) (pause)'],
  [{ name: 'pause_count', type: 'summary' }, undefined, 'sum(rate(pause_count[5m]))'],
])('the summary of %o by %s', (metric, label, want) => {
  expect(glance(metric, label)).toBe(want)
})

test('each series is graphed as a line', () => {
  expect(eachSeries({ name: 'requests_total', type: 'counter' }, 'code="500"')).toBe('rate(requests_total{code="500"}[5m])')
  expect(eachSeries({ name: 'queue.size', type: 'gauge' }, 'job="a"')).toBe('{"queue.size", job="a"}')
  expect(eachSeries({ name: 'latency', type: 'histogram' })).toBe('histogram_quantile(0.99, rate(latency[5m]))')
})
