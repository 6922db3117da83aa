import { expect, test } from 'vitest'
import { findActions } from './actions'

test.each([
  ['new alert', ['New alert']], ['add dash', ['New dashboard']], ['create rule', ['New alert']], ['lert', []],
])('"%s" finds the actions %j', (typed, want) => {
  expect(findActions({ mayStore: true }, typed.split(' ')).map(a => a.name)).toEqual(want)
})

test('a reader is not offered actions', () => {
  expect(findActions({ mayStore: false }, ['new'])).toEqual([])
})
