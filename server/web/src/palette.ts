import { tabData } from './userdata'

const maxEntries = 2000

/** Remembers the first color slot of each series, by the hash of its name. Graphs that share a palette prefer the same colors. */
export class Palette {
  private readonly key: string | null
  private readonly slots: Map<number, number>

  /** A palette with a name is stored for the browser tab, so it survives a reload. */
  constructor(name?: string) {
    this.key = name === undefined ? null : `colors ${name}`
    this.slots = new Map(this.key === null ? null : tabData.read(this.key) as [number, number][] | null)
  }

  get(series: number): number | undefined {
    return this.slots.get(series)
  }

  /** Records the slots of series that have none yet, and evicts the oldest entries. */
  remember(slots: [series: number, slot: number][]): void {
    const added = slots.filter(([series]) => !this.slots.has(series))
    if (added.length === 0) return
    for (const [series, slot] of added) this.slots.set(series, slot)
    for (const series of this.slots.keys()) {
      if (this.slots.size <= maxEntries) break
      this.slots.delete(series)
    }
    if (this.key !== null) tabData.write(this.key, [...this.slots])
  }
}
