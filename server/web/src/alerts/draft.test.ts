import { expect, test } from 'vitest'
import { draftOf, expressionOf, newDraft, problemOf, ruleFile, ruleOfDraft, signOf, withSign } from './draft'
import { withThreshold } from './threshold'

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

test.each([
  ['free_bytes', '10GB', 'free_bytes > 10000000000'],
  ['latency_seconds', '500ms', 'latency_seconds > 0.5'],
  ['latency_milliseconds', '2s', 'latency_milliseconds > 2000'],
  ['a / b', '5%', 'a / b > 0.05'],
  ['100 * a / b', '5%', '100 * a / b > 5'],
  ['free_bytes', '5 min', ''],
])('the query %s with the threshold %s is saved as "%s"', (query, threshold, want) => {
  expect(expressionOf({ ...newDraft(query), threshold })).toBe(want)
})

test.each([
  ['x > 0.05', 'x > 0.01'],
  ['sum(x)\n  <=  5e-2\n', 'sum(x) <= 0.01'],
  ['0.05 > x', 'x < 0.01'],
  ['(x == -1)', 'x == 0.01'],
  ['(a or b) > 1', '(a or b) > 0.01'],
  ['time() - x > 5m', 'time() - x > 0.01'],
])('%j opens with a threshold field, and changes only if the user does', (expr, edited) => {
  const draft = draftOf({ alert: 'A', expr, for: '0s' })
  expect(ruleOfDraft(draft)).toMatchObject({ expr, for: '0s' })
  expect(expressionOf({ ...draft, threshold: '0.01' })).toBe(edited)
})

test.each(['a > b', 'a > 1 and b > 2', 'a > bool 1', 'absent(a)', '(a > 5) > 1', 'a > 1 # why', 'a'])('%s opens without a threshold field', expr => {
  const draft = draftOf({ alert: 'A', expr })
  expect([signOf(draft), expressionOf(draft)]).toEqual(['', expr])
})

test('a query with its own threshold never gets a second one', () => {
  const draft = draftOf({ alert: 'A', expr: 'x > 0.05' })
  const retyped = { ...draft, rule: { ...draft.rule, expr: 'y < 3' } }
  expect(expressionOf(retyped)).toBe('y < 3')
  expect(expressionOf(withSign(retyped, '>='))).toBe('y >= 3')
})
