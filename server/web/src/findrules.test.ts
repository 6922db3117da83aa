import { expect, test } from 'vitest'
import type { Group, Rule } from './alerts/rules'
import { ruleTargets } from './findrules'

const evaluated = { evaluationTime: 0, lastEvaluation: '' }
const objective: Rule = { ...evaluated, type: 'recording', name: 'slo:objective:ratio', query: '0.99', health: 'ok', labels: { slo: 'checkout' } }
const group: Group = { ...evaluated, name: 'slo: checkout', file: 'slo', interval: 30, rules: [objective] }

test('an SLO is found under the key of its owner', () => {
  const stored = { ...group, stored: { kind: 'slos', team: 'shop', id: 'checkout' } }
  const links = ruleTargets([group, stored], 0).filter(t => t.kind === 'SLO').map(t => t.to)
  expect(links).toEqual(['alerts?show=objectives&open=checkout', 'alerts?show=objectives&open=shop%2F%2Fcheckout'])
})
