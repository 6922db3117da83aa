import type { Kind, Panel } from './model'

export const columns = 24

/** The pixels from one line of the grid to the next. */
export const lineHeight = 38

/** Where a panel stands in its row: columns and lines, from 0. */
export interface Place { left: number, top: number, width: number, height: number }

const sizes: Record<Kind, [number, number]> = { graph: [12, 8], number: [4, 4], gauge: [4, 4], bar: [12, 8], table: [24, 8], heatmap: [12, 8], timeline: [12, 8], text: [24, 3] }

export const sizeOf = (p: Panel): [width: number, height: number] => [p.width ?? sizes[p.type][0], p.height ?? sizes[p.type][1]]

const meet = (a: Place, b: Place): boolean =>
  a.left < b.left + b.width && b.left < a.left + a.width && a.top < b.top + b.height && b.top < a.top + a.height

/** Places panels as CSS does with grid-auto-flow: row: those that say where first, then the others, each after the one before.
    Then each moves up as far as there is room. */
export function place(panels: Panel[]): Place[] {
  const fixed = panels.map((p): Place | null => {
    const [width, height] = sizeOf(p)
    return p.left === undefined || p.top === undefined ? null : { left: Math.min(p.left, columns - width), top: p.top, width, height }
  })
  const taken = fixed.filter(p => p !== null)
  let left = 0
  let top = 0
  return settle(panels.map((p, i) => {
    const known = fixed[i]
    if (known) return known
    const [width, height] = sizeOf(p)
    for (;; left++) {
      if (left + width > columns) [left, top] = [0, top + 1]
      const at = { left, top, width, height }
      if (taken.some(t => meet(t, at))) continue
      taken.push(at)
      left += width
      return at
    }
  }))
}

/** Places all panels anew, one that was moved before others of its line: they make room, and close gaps. */
export function settle(places: Place[], moved = -1): Place[] {
  const order = places.map((_, i) => i).sort((a, b) => {
    const [p, q] = [places[a], places[b]]
    if (!p || !q) return 0
    return p.top - q.top || (a === moved ? -1 : b === moved ? 1 : p.left - q.left)
  })
  const done = new Map<number, Place>()
  for (const i of order) {
    const at = { ...places[i] ?? { left: 0, top: 0, width: 1, height: 1 } }
    const free = (top: number): boolean => [...done.values()].every(d => !meet(d, { ...at, top }))
    while (!free(at.top)) at.top++
    while (at.top > 0 && free(at.top - 1)) at.top--
    done.set(i, at)
  }
  return places.map((p, i) => done.get(i) ?? p)
}
