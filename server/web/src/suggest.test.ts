import { expect, test } from 'vitest'
import { unitOf, unitOfSeries } from './suggest'

test.each([
  ['process_resident_memory_bytes{job="a"}', 'bytes'],
  ['sum by (job) (max_over_time(heap_bytes[5m]))', 'bytes'],
  ['topk(5, heap_bytes offset 1h)', 'bytes'],
  ['max_over_time(heap_bytes[1h:5m])', 'bytes'],
  ['increase(sent_bytes_total[1h])', 'bytes'],
  ['rate(sent_bytes_total[5m])', 'bytes/s'],
  ['rate(cpu_seconds_total[5m])', ''],
  ['min(predict_linear(free_bytes[6h], 4 * 86400))', 'bytes'],
  ['count(heap_bytes)', ''],
  ['heap_bytes / limit_bytes', ''],
  ['cache_hit_ratio', 'ratio'],
  ['slo:error_budget_left:ratio', 'ratio'],
  ['slo:burn_rate:ratio_rate1h', ''],
  ['process_start_time_seconds', ''],
  ['job:last_success_timestamp:seconds', ''],
  ['latency_seconds_bucket', ''],
  ['latency_seconds_count', ''],
  ['histogram_quantile(0.99, sum by (le) (rate(latency_seconds_bucket[5m])))', 'seconds'],
])('the unit of %s is "%s"', (query, want) => {
  expect(unitOf(query)).toBe(want)
})

test('metadata provides the unit only if the metric name has none', () => {
  const metadata = new Map([['latency', 'seconds'], ['heap_bytes', 'seconds']])
  expect(unitOf('avg(latency)', metadata)).toBe('seconds')
  expect(unitOf('heap_bytes', metadata)).toBe('bytes')
})

test('the name of a series takes precedence over the unit of its query', () => {
  expect(unitOfSeries({ __name__: 'heap_bytes' }, 'seconds')).toBe('bytes')
  expect(unitOfSeries({ job: 'a' }, 'seconds')).toBe('seconds')
})
