import { expect, test } from 'vitest'
import { withEdit } from './saverule'

const rule = { alert: 'A', expr: 'a > 1' }
const edited = { alert: 'A', expr: 'a > 2' }
const other = { alert: 'B', expr: 'b > 1' }
const target = { rule, stored: { id: 'ns/g', team: '', namespace: 'ns', version: '1', group: { name: 'g', rules: [rule] } } }

test('an edit keeps the changes to other rules, and a pause', () => {
  expect(withEdit([other, { ...rule, paused: true }], target, rule, edited)).toEqual([other, { ...edited, paused: true }])
})

test('a change to the same rule is a conflict until it is the expected version', () => {
  const theirs = { alert: 'A', expr: 'a > 3' }
  expect(withEdit([theirs], target, rule, edited)).toEqual({ theirs })
  expect(withEdit([theirs], target, theirs, edited)).toEqual([{ ...edited, paused: false }])
})

test('a deleted rule is added again only if its deletion is expected', () => {
  expect(withEdit([other], target, rule, edited)).toEqual({ theirs: null })
  expect(withEdit([other], target, null, edited)).toEqual([other, edited])
})

test('a rename that was already saved is not added again', () => {
  const renamed = { ...edited, alert: 'C' }
  expect(withEdit([renamed], target, rule, renamed)).toEqual({ theirs: renamed })
  expect(withEdit([renamed], target, renamed, renamed)).toEqual([{ ...renamed, paused: false }])
})

test('removing a webhook is explicit', () => {
  const notifying = { ...rule, webhook: { id: 'rule-1', target: 'https://hook.example:443' } }
  expect(withEdit([notifying], target, notifying, edited)).toEqual([{ ...edited, paused: false, webhook: {} }])
  expect(withEdit([notifying], target, notifying, notifying)).toEqual([{ ...notifying, paused: false }])
})
