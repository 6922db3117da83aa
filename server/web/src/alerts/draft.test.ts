import { expect, test } from 'vitest'
import { ruleFile, withThreshold } from './draft'

test.each([
  ['a / b', 'a / b > 1'],
  ['a or b', '(a or b) > 1'],
  ['a # note', 'a # note\n > 1'],
])('a threshold applies to all of %s', (query, want) => {
  expect(withThreshold(query, '>', '1')).toBe(want)
})

test('the rule file quotes special characters', () => {
  const text = ruleFile({ name: 'no', expr: '{a="b"}\n> 1', pending: 0, severity: '', summary: "it's: {{ $value }}" })
  expect(text).toBe(`groups:\n- name: 'no'\n  rules:\n  - alert: 'no'\n    expr: "{a=\\"b\\"}\\n> 1"\n    annotations:\n      summary: 'it''s: {{ $value }}'\n`)
})
