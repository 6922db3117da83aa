import { expect, test } from 'vitest'
import { alerting, lateInputText, ruleOf, type Group } from './rules'

const group = (name: string, stored?: { team: string, tenant?: string }): Group => ({
  name, file: 'ns', interval: 60, evaluationTime: 0, lastEvaluation: '', ...stored && { stored: { kind: 'groups', id: name, ...stored } },
  rules: [{ type: 'alerting', name: 'A', query: name, health: 'ok', evaluationTime: 0, lastEvaluation: '' }],
})
const rules = alerting([group('operator'), group('pay', { team: 'pay' }), group('dev', { team: 'shop', tenant: 'dev' }), group('prod', { team: 'shop', tenant: 'prod' })])

test.each([
  [{}, 'pay', 'pay'],
  [{}, '', 'operator'],
  [{ strandline_team: 'pay/3fa2c1d0' }, null, 'pay'],
  [{ tenant: 'prod' }, 'shop', 'prod'],
  [{}, null, undefined],
  [{}, 'deleted', undefined],
])('an alert with the labels %o and the owner %s belongs to the group %s', (labels, owner, want) => {
  expect(ruleOf({ alertname: 'A', ...labels }, rules, owner)?.group.name).toBe(want)
})

test.each([
  ['slo:error_budget_left:ratio < 0.25', true],
  ['errors{strandline_team=~".*"} > 0', true],
  ['slo:burn_rate:ratio_rate1h{slo="a",slo_team=""} > 1', false],
  ['errors > 0', false],
])('the rule %s of the operator can have an alert with the labels of a team: %s', (query, want) => {
  expect(ruleOf({ alertname: 'A', slo_team: 'shop', strandline_team: 'shop' }, alerting([group(query)])) !== null).toBe(want)
})

test('a group shows its wait and its repair only if it has them', () => {
  expect(lateInputText({})).toBe('')
  expect(lateInputText({ inputWait: 7.5 })).toMatch(/^, waits 7\.5\s?s for late samples$/)
  expect(lateInputText({ repairFrom: '2026-03-01T14:30:07Z' })).toMatch(/^, recomputing results since .*:07/)
})
