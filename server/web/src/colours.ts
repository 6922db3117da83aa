import type { Row } from './result'

export const colourCount = 8

/** The palette has five hues that are clearly different. For each color, this is the color that represents its hue. */
const hues = [0, 1, 2, 1, 0, 5, 1, 7]
const distinct = [...new Set(hues)]
const similar = [3, 6, 4] // the other colors, with the second blue last

/** The hues of the colors that a dashboard can specify. */
const namedHues: Record<string, number> = { '--blue': 0, '--yellow': 1, '--orange': 1, '--red': 1, '--green': 2, '--purple': 5, '--grey': 7, '--quiet': 7 }

/**
 * Assigns each series a slot, which selects its color and dash. Every hue is used before one is repeated. A series prefers the
 * hue that its labels hash to, and keeps its slot unless that would repeat a hue unnecessarily.
 */
export class Colours {
  private slots = new Map<string, number>()

  assign(rows: Row[]): ReadonlyMap<string, number> {
    const slots = new Map<string, number>()
    const usedHues = new Set(rows.flatMap(r => namedHues[r.looks?.colour ?? ''] ?? []))
    const taken = new Set(usedHues)
    const automatic = rows.filter(r => r.looks?.colour === undefined)
    const enoughHues = automatic.length + usedHues.size <= distinct.length
    const hueOf = (slot: number): number => hues[slot % colourCount] ?? 0
    const take = (r: Row, slot: number): void => {
      slots.set(r.id, slot)
      taken.add(slot)
      usedHues.add(hueOf(slot))
    }
    for (const r of automatic) {
      const slot = this.slots.get(r.id)
      if (slot !== undefined && !taken.has(slot) && !(enoughHues && usedHues.has(hueOf(slot)))) take(r, slot)
    }
    let next = 0
    for (const r of automatic) {
      if (slots.has(r.id)) continue
      const preferred = hash(r.id) % distinct.length
      while (taken.has(next)) next++
      take(r, [...distinct.slice(preferred), ...distinct].find(hue => !usedHues.has(hue)) ?? similar.find(slot => !taken.has(slot)) ?? next)
    }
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
