import { expect, test } from 'vitest'
import type { Labels } from '../result'
import { parseLabels, silencer, type Matcher, type Silences } from './silences'

const source = (...matchers: Matcher[]): Silences['alertmanagers'][number] =>
  ({ url: '', unreachable: false, silences: matchers.length === 0 ? [] : [{ id: '1', matchers, endsAt: '', createdBy: '', comment: '' }] })
const find = (...alertmanagers: Silences['alertmanagers']): ReturnType<ReturnType<typeof silencer>> =>
  silencer({ alertmanagers, externalLabels: { region: 'eu', pod: 'external' } })({ pod: 'web-1' })

test.each([
  ['pod', 'web-1', false, true, true],
  ['pod', 'web-1', false, false, false],
  ['pod', 'web', true, true, false],
  ['pod', 'db|web-.*', true, true, true],
  ['pod', '(?i)WEB-1', true, true, true],
  ['pod', 'db.*', true, false, true],
  ['pod', '(', true, false, false],
  ['region', 'eu', false, true, true],
  ['missing', '', false, true, true],
])('matcher %s %s (regex %s, equal %s) matches: %s', (name, value, isRegex, isEqual, want) => {
  expect(find(source({ name, value, isRegex, isEqual })).by.length > 0).toBe(want)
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

test('labels are pairs or a selector', () => {
  for (const text of ['job=node path="/a, b"', '{job="node", path="/a, b"}']) expect(parseLabels(text)).toEqual({ job: 'node', path: '/a, b' })
  for (const text of ['up{job="a"}', 'job==a', "job='a'", 'job="a', 'job=~a', 'job!=a', 'job=a job=b', 'job', 'path="C:\\\\"']) expect(parseLabels(text), text).toBeNull()
})
