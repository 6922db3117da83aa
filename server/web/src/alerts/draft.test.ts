import { expect, test } from 'vitest'
import { draftOf, expressionOf, newDraft, problemOf, ruleFile, ruleOfDraft, withThreshold } from './draft'

test.each([
  ['a / b', 'a / b > 1'],
  ['a or b', '(a or b) > 1'],
  ['a # note', 'a # note\n > 1'],
])('a threshold applies to all of %s', (query, want) => {
  expect(withThreshold(query, '>', '1')).toBe(want)
})

test('the rule file quotes special characters', () => {
  const text = ruleFile('no', { alert: 'no', expr: '{a="b"}\n> 1', labels: {}, annotations: { summary: "it's: {{ $value }}" } })
  expect(text).toBe(`groups:\n- name: 'no'\n  rules:\n  - alert: 'no'\n    expr: "{a=\\"b\\"}\\n> 1"\n    annotations:\n      summary: 'it''s: {{ $value }}'\n`)
})

test('a query requires a threshold unless it has a condition', () => {
  expect(problemOf(newDraft('a'))).toBe('Enter a threshold.')
  expect(expressionOf({ ...newDraft('a'), threshold: '1' })).toBe('a > 1')
  expect(expressionOf(newDraft('a < 2'))).toBe('a < 2')
})

test('editing keeps the fields that the editor does not show', () => {
  const rule = { alert: 'A', expr: 'a > 1', for: '90s', keep_firing_for: '5m', labels: { pod: '' }, annotations: { summary: 's' } }
  expect(ruleOfDraft(draftOf(rule))).toEqual(rule)
})

test('a new rule has no empty annotations, and its pending period has a unit', () => {
  const draft = { ...newDraft(''), rule: { alert: ' A ', expr: 'a > 1', for: '90' } }
  expect(ruleOfDraft(draft)).toEqual({ alert: 'A', expr: 'a > 1', for: '1m30s', labels: { severity: 'warning' }, annotations: {} })
  expect(problemOf({ ...draft, labels: [['a', '1'], ['a ', '2']] })).toContain('only once')
})
