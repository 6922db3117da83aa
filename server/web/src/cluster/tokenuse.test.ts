import { expect, test } from 'vitest'
import { tokenUses } from './tokenuse'

const sample = (name: string, position: string, value: number) => ({ labels: { name, position }, value })

test('the latest use on any node counts, and only a name with several tokens has positions', () => {
  expect(tokenUses([sample('b', '2', 0), sample('b', '1', 70), sample('a', '1', 5), sample('b', '1', 0)])).toEqual([
    { name: 'a', position: 0, lastUsed: 5 },
    { name: 'b', position: 1, lastUsed: 70 },
    { name: 'b', position: 2, lastUsed: null },
  ])
})
