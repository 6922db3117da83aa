import { expect, test } from 'vitest'
import { placeOf } from './places'
import { linkTo, parseView } from './view'

const nameAt = (address: string): string | undefined => placeOf(new URL(address, 'http://page'))?.name

test.each([
  ['/', 'Overview'],
  ['/?range=6h&team=shop', 'Overview'],
  ['/?g0.expr=up', 'Explore'],
  ['/graph', 'Explore'],
  ['/query?g0.expr=up', 'Explore'],
  ['/status', 'Cluster'],
])('%s opens %s', (address, want) => {
  expect(nameAt(address)).toBe(want)
})

test('clearing the query stays in Explore', () => {
  expect(nameAt(linkTo(parseView(new URLSearchParams())))).toBe('Explore')
})
