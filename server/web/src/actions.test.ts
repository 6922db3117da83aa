import { expect, test } from 'vitest'
import { findActions } from './actions'

const editor = { may: (role: string) => role !== 'admin', mayStore: true, scoped: true }

test.each([
  ['new alert', ['New alert']], ['add dash', ['New dashboard']], ['create rule', ['New alert']], ['lert', []], ['drop', []],
])('"%s" finds the actions %j', (typed, want) => {
  expect(findActions(editor, typed.split(' ')).map(a => a.name)).toEqual(want)
})

test('a reader is not offered actions', () => {
  expect(findActions({ may: () => false, mayStore: false, scoped: false }, [])).toEqual([])
})
