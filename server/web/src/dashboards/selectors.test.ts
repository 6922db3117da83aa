import { expect, test } from 'vitest'
import { widenAll, withFilters } from './selectors'

test.each([
  ['roll', 'sum(roll{pod=~"$pod"})', 'sum(roll{pod=~".+"})'],
  ['', 'a{pod=~"$pod"} / b{x="}", pod =~ `${pod}` }', 'a{pod=~".+"} / b{x="}", pod =~ `.+` }'],
  ['roll{ns="$ns"}', 'roll{pod=~"$pod", a="b", ns = "$ns"}', 'roll{pod=~".+", a="b", ns = "$ns"}'],
  ['{__name__="roll"}', '{"roll", "pod"=~"$pod"}', '{"roll", "pod"=~".+"}'],
])('All from %s is a wildcard in %s', (match, query, want) => {
  expect(widenAll(query, name => name === 'pod' ? { label: 'pod', match } : undefined)).toBe(want)
})

test.each([
  ['roll', 'other{pod=~"$pod"}'],
  ['roll', '${prefix}roll{pod=~"$pod"}'],
  ['roll', '$roll{pod=~"$pod"}'],
  ['roll{ns="a"}', 'roll{pod=~"$pod"}'],
  ['roll', 'roll{node=~"$pod"}'],
  ['roll', 'roll{pod=~"$pod-.*"}'],
  ['roll', 'roll{pod="$pod"} + roll{}'],
  ['roll', `label_replace(up, "a", 'roll{pod=~"$pod"}', "", "")`],
])('All from %s stays a list in %s', (match, query) => {
  expect(widenAll(query, () => ({ label: 'pod', match }))).toBe(query)
})

test.each([
  ['sum by (job) (rate(a[5m])) / on (job) b{x="y",}', 'sum by (job) (rate(a{F}[5m])) / on (job) b{x="y",F}'],
  ['{__name__="a"} offset 1h > bool 1', '{__name__="a",F} offset 1h > bool 1'],
  ['a{x="#" # why\n}', 'a{x="#",F}'],
  ['vector(time())', 'vector(time())'],
])('ad hoc filters are added to each selector of %s', (query, want) => {
  expect(withFilters(query, ['env|=~|a|"b', 'invalid', ''])).toBe(want.replaceAll('F', String.raw`"env"=~"a|\"b"`))
})
