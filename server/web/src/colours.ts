import type { Row } from './result'

export const colourCount = 8

/** Gives each series a colour by its labels, and a dash where all colours are taken; it keeps them while it is there. */
export class Colours {
  private slots = new Map<string, number>()

  assign(rows: Row[]): ReadonlyMap<string, number> {
    const slots = new Map<string, number>()
    const taken = new Set<number>()
    for (const r of rows) {
      const slot = this.slots.get(r.id)
      if (slot === undefined) continue
      slots.set(r.id, slot)
      taken.add(slot)
    }
    for (const r of rows) {
      if (slots.has(r.id)) continue
      const wish = hash(r.id) % colourCount
      let slot = wish
      for (let i = 0; taken.has(slot); i++) slot = Math.floor(i / colourCount) * colourCount + (wish + i) % colourCount
      slots.set(r.id, slot)
      taken.add(slot)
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
