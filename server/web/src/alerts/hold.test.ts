import { expect, test } from 'vitest'
import { ruleTargets } from '../findrules'
import { time } from '../format'
import { explainHold, holdOf, type HoldFields } from './hold'
import { active, type Group } from './rules'

const heldSince = '2027-01-04T12:00:00.5Z'
const since = Date.UTC(2027, 0, 4, 12) / 1000 + 0.5
const sender = '{cluster="eu"}'

function groupWith(fields: HoldFields): Group {
  const evaluated = { evaluationTime: 0, lastEvaluation: '' }
  const alert = { labels: { alertname: 'A', pod: 'web' }, annotations: {}, state: 'firing' as const, activeAt: '2027-01-04T11:00:00Z', value: '1', ...fields }
  return { ...evaluated, name: 'g', file: 'f', interval: 60, rules: [{ ...evaluated, type: 'alerting', name: 'A', query: 'a > 0', health: 'ok', alerts: [alert] }] }
}

test.each([
  [{}, null],
  [{ heldBy: sender }, null],
  [{ heldSince }, { since, by: null }],
  [{ heldSince, heldBy: '{}' }, { since, by: null }],
  [{ heldSince, heldBy: sender }, { since, by: sender }],
  [{ heldSince, heldBy: 'Strandline' }, { since, by: 'Strandline' }],
])('an alert with the fields %o has the hold %o', (fields, want) => {
  expect(holdOf(fields)).toEqual(want)
})

test('a held alert keeps its state', () => {
  expect(active([groupWith({ heldSince, heldBy: sender })])).toMatchObject([{ state: 'firing', hold: { since, by: sender } }])
})

test.each([
  [sender, 'firing', 'data from the sender {cluster="eu"} has been missing. It keeps firing'],
  [sender, 'pending', 'data from the sender {cluster="eu"} has been missing. Its timer is paused'],
  ['Strandline', 'firing', 'Strandline has not been able to collect or read its data. It keeps firing'],
  [null, 'pending', 'its data has been missing. Its timer is paused'],
])('the explanation names the cause %s and its effect on a %s alert', (by, state, want) => {
  expect(explainHold({ since, by }, state)).toContain(`because ${want} until`)
})

test('the explanation has the last sample and the end of the hold', () => {
  const hold = holdOf({ heldSince, heldBy: sender, silentSince: '2027-01-04T11:55:00.5Z', heldUntil: '2027-01-04T12:05:00.5Z' })
  expect(hold && explainHold(hold, 'firing')).toContain(`missing since ${time(since - 300)}. It keeps firing until the data arrives, or until ${time(since + 300)} at the latest.`)
})

test.each([
  [{}, 'firing pod=web'],
  [{ heldSince }, 'firing held pod=web'],
  [{ heldSince, heldBy: sender }, 'firing held by {cluster="eu"} pod=web'],
])('the search describes an alert with the fields %o as %s', (fields, want) => {
  const found = ruleTargets([groupWith(fields)], 0).find(t => t.kind === 'Active alert')
  expect(found?.text).toBe(want)
})
