import { Palette } from './palette'
import type { Row } from './result'

export const colourCount = 8

/** The palette has five hues that are clearly different. For each color, this is the color that represents its hue. */
const hues = [0, 1, 2, 1, 0, 5, 1, 7]
const distinct = [...new Set(hues)]
const similar = [3, 6, 4] // the other colors, with the second blue last

/** The hues of the colors that a dashboard can specify. */
const namedHues: Record<string, number> = { '--blue': 0, '--yellow': 1, '--orange': 1, '--red': 1, '--green': 2, '--purple': 5, '--grey': 7, '--quiet': 7 }

/** A row, with its legend name if it belongs to a dashboard panel. */
type NamedRow = Row & { name?: string }

interface Entry { id: string, series: number }

/** Identifies rows by the hash of their name, or else of their ID. The order of the result does not depend on that of the rows. */
function entriesOf(rows: NamedRow[]): Entry[] {
  const seen = new Set<string>()
  const entries = rows.toSorted((a, b) => a.id < b.id ? -1 : 1).map(({ id, name = id }) => {
    const series = hash(seen.has(name) ? name + id : name)
    seen.add(name)
    return { id, series }
  })
  return entries.sort((a, b) => a.series - b.series)
}

/**
 * Assigns each series of one graph a slot, which selects its color and dash. Every hue is used before one is repeated. A series
 * prefers its slot in the palette, then its previous slot in this graph, and then the hue that its name hashes to.
 */
export class Colours {
  private slots = new Map<string, number>()

  constructor(private readonly palette = new Palette()) {}

  assign(rows: NamedRow[]): ReadonlyMap<string, number> {
    const slots = new Map<string, number>()
    const usedHues = new Set(rows.flatMap(r => namedHues[r.looks?.colour ?? ''] ?? []))
    const taken = new Set(usedHues)
    const automatic = entriesOf(rows.filter(r => r.looks?.colour === undefined))
    const enoughHues = automatic.length + usedHues.size <= distinct.length
    const hueOf = (slot: number): number => hues[slot % colourCount] ?? 0
    const take = (id: string, slot: number): void => {
      slots.set(id, slot)
      taken.add(slot)
      usedHues.add(hueOf(slot))
    }
    const takeIfFree = (id: string, slot: number | undefined): void => {
      if (slot === undefined || slots.has(id) || taken.has(slot)) return
      if (!enoughHues || !usedHues.has(hueOf(slot))) take(id, slot)
    }
    for (const { id, series } of automatic) takeIfFree(id, this.palette.get(series))
    for (const { id } of automatic) takeIfFree(id, this.slots.get(id))
    let next = 0
    for (const { id, series } of automatic) {
      if (slots.has(id)) continue
      const preferred = series % distinct.length
      while (taken.has(next)) next++
      take(id, [...distinct.slice(preferred), ...distinct].find(hue => !usedHues.has(hue)) ?? similar.find(slot => !taken.has(slot)) ?? next)
    }
    const assigned = automatic.map(({ id, series }): [number, number] => [series, slots.get(id) ?? 0])
    this.palette.remember(assigned.filter(([, slot]) => slot < lookCount)) // so that one large result cannot evict all others
    this.slots = slots
    return slots
  }
}

/** FNV-1a. */
export function hash(s: string): number {
  let h = 2166136261
  for (let i = 0; i < s.length; i++) h = Math.imul(h ^ s.charCodeAt(i), 16777619)
  return h >>> 0
}

const dashes = [[], [8, 4], [2, 3], [10, 3, 2, 3], [16, 4], [5, 5]]

/** How many lines can be told apart by their looks. */
export const lookCount = colourCount * dashes.length

/** The name of a slot's colour in the style sheet, and its dash. Those beyond lookCount have none: it would tell nothing, and is slow to draw. */
export const look = (slot: number): { colour: string, dash: number[] } =>
  ({ colour: `--series-${slot % colourCount}`, dash: dashes[Math.floor(slot / colourCount)] ?? [] })
