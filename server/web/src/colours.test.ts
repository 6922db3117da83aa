import { afterEach, expect, test, vi } from 'vitest'
import { Colours } from './colours'
import { fakeStorage } from './fakestorage'
import { Palette } from './palette'
import { tabData } from './userdata'
import type { Row } from './result'

afterEach(() => {
  vi.unstubAllGlobals()
})

const pods = ['a', 'b', 'c', 'd', 'e']

/** Returns the slot of each pod in a graph of one metric. */
function slotsOf(colours: Colours, metric: string, names: string[]): Record<string, number | undefined> {
  const rows = names.map((name): Row & { name: string } =>
    ({ id: metric + name, name, query: 0, unit: '', labels: {}, values: [], last: null, min: null, max: null, avg: null }))
  const slots = colours.assign(rows)
  return Object.fromEntries(rows.map(r => [r.name, slots.get(r.id)]))
}

test('colors do not depend on the order of the series', () => {
  const many = Array.from({ length: 20 }, (_, i) => `pod${i}`)
  expect(slotsOf(new Colours(), 'cpu', many.toReversed())).toEqual(slotsOf(new Colours(), 'cpu', many))
})

test('a series has the same color in graphs that share a palette', () => {
  const palette = new Palette()
  const all = slotsOf(new Colours(palette), 'cpu', pods)
  for (const pod of pods) expect(slotsOf(new Colours(palette), 'memory', [pod])[pod]).toBe(all[pod])
})

test('series that appeared one by one keep their colors after a reload', () => {
  vi.stubGlobal('sessionStorage', fakeStorage())
  tabData.claim({ name: '' })
  const colours = new Colours(new Palette('test'))
  const many = Array.from({ length: 12 }, (_, i) => `pod${i}`)
  const before = many.map((_, i) => slotsOf(colours, 'cpu', many.slice(0, i + 1))).at(-1)
  expect(slotsOf(new Colours(new Palette('test')), 'cpu', many)).toEqual(before)
})

test('series with the same remembered color differ within one graph', () => {
  const palette = new Palette()
  const many = Array.from({ length: 8 }, (_, i) => `pod${i}`)
  for (const pod of many) slotsOf(new Colours(palette), 'cpu', [pod])
  expect(new Set(Object.values(slotsOf(new Colours(palette), 'cpu', many))).size).toBe(8)
})
