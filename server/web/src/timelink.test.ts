import { expect, test } from 'vitest'
import { linkedSpan, withOwnTimes } from './timelink'

const now = 1_800_000_000
const convert = (address: string): string | null => withOwnTimes(new URL(address, 'http://page'), address.startsWith('graph'), now)

test.each([
  ['dashboards?id=a&from=now-6h&to=now&var-b=c', 'dashboards?id=a&var-b=c&range=6h'],
  ['dashboards?range=5m&end=1700000000&from=now-2h', 'dashboards?range=2h'],
  ['alerts?from=1700000000000&to=1700003600000', 'alerts?range=1h&end=1700003600'],
  ['alerts?from=2023-11-14T22:13:20.000Z&to=2023-11-14T23:13:20.000Z', 'alerts?range=1h&end=1700003600'],
  ['graph?g0.expr=up&from=now-2h&to=now-1h', 'graph?g0.expr=up&g0.tab=graph&g0.range_input=1h&g0.end_input=2027-01-15+07%3A00%3A00'],
  ['dashboards?id=a&range=1h', null],
  ['dashboards?from=yesterday', null],
])('%s becomes %s', (address, want) => {
  expect(convert(address)).toBe(want)
})

test('an invalid time is reported', () => {
  expect(linkedSpan(new URLSearchParams('from=yesterday'), now)).toContain('From is not a valid time')
})
