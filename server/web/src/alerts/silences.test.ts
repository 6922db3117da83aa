import { expect, test } from 'vitest'
import type { Labels } from '../result'
import { matcherFields, matcherText, parseMatchers, parsePeriod, silencer, type Matcher, type Silences } from './silences'

const source = (...matchers: Matcher[]): Silences['alertmanagers'][number] =>
  ({ url: '', unreachable: false, silences: matchers.length === 0 ? [] : [{ id: '1', matchers, endsAt: '', createdBy: '', comment: '' }] })
const find = (...alertmanagers: Silences['alertmanagers']): ReturnType<ReturnType<typeof silencer>> =>
  silencer({ alertmanagers, externalLabels: { region: 'eu', pod: 'external' } })({ pod: 'web-1' })

test.each([
  ['pod', 'web-1', true, true],
  ['pod', 'web-1', false, false],
  ['region', 'eu', true, true],
  ['missing', '', true, true],
])('matcher %s %s (equal %s) matches: %s', (name, value, isEqual, want) => {
  expect(find(source({ name, value, isRegex: false, isEqual })).by.length > 0).toBe(want)
})

test('an alert is partly silenced if an Alertmanager lacks the silence', () => {
  const silenced = source({ name: 'pod', value: 'web-1', isRegex: false })
  expect(find(silenced, silenced)).toMatchObject({ by: [{ id: '1' }], partial: false })
  expect(find(silenced, source()).partial).toBe(true)
})

test('the server decides which alerts match if they are relabeled', () => {
  const relabeled = (value: string, alerts?: Labels[]): Silences['alertmanagers'][number] => {
    const s = source({ name: 'pod', value, isRegex: false })
    return { ...s, relabeled: true, silences: s.silences.map(one => ({ ...one, ...alerts && { alerts } })) }
  }
  expect(find(relabeled('renamed', [{ pod: 'web-1' }])).by).toHaveLength(1)
  expect(find(relabeled('web-1')).by).toHaveLength(0)
})

test('the server decides which alerts match a regex', () => {
  const s = source({ name: 'pod', value: 'web-.*', isRegex: true })
  expect(find(s).by).toHaveLength(0)
  expect(find({ ...s, silences: s.silences.map(one => ({ ...one, alerts: [{ pod: 'web-1' }] })) }).by).toHaveLength(1)
})

test('a silence starts and ends at the entered times', () => {
  const now = 1_800_000_000
  expect(parsePeriod('now+1h', 'now+3h', now)).toEqual({ startsAt: '2027-01-15T09:00:00.000Z', duration: '2h' })
  expect(parsePeriod('now', '2099-01-01 00:00Z', now)).toEqual({ startsAt: '2027-01-15T08:00:00.000Z', duration: '26283d16h' })
  expect(parsePeriod('now+1h', 'now', now)).toContain('From must be')
})

test('matchers are pairs or a selector', () => {
  for (const text of ['job=node path="/a, b"', '{job="node", path="/a, b"}']) expect(matcherFields(parseMatchers(text) ?? [])).toEqual({ labels: { job: 'node', path: '/a, b' } })
  expect(parseMatchers('a=~web-.* b!~"x\\\\.y{1,2}" c!=d')?.map(matcherText)).toEqual(['a=~"web-.*"', 'b!~"x\\\\.y{1,2}"', 'c!="d"'])
  for (const text of ['up{job="a"}', 'job==a', "job='a'", 'job="a', 'job~=a', 'code>=500', 'job=a job=b', 'job', 'a=~"x\\.y"']) expect(parseMatchers(text), text).toBeNull()
})
