import type { Row } from './model'
import type { Scope, Value } from './variables'

export const maxRepeats = 1000

/** One copy of a row or panel. Its ID is its index followed by the suffix. */
export interface Copy { suffix: string, scope: Scope }

/** Returns one copy per value of the variable by which something is repeated. While editing, there is always a copy to edit. */
export function copies(repeat: string | undefined, scope: Scope, editing: boolean): Copy[] {
  const value = scope.get(repeat ?? '')
  if (repeat === undefined || !value || editing && value.values.length === 0) return [{ suffix: '', scope }]
  return value.values.slice(0, maxRepeats).map((v, i) => {
    const alone: Value = { values: [v], shown: [(value.texts ?? value.shown)[i] ?? v], data: value.data === true, authored: value.authored === true }
    return { suffix: `:${v}`, scope: new Map([...scope, [repeat, alone]]) }
  })
}

/**
 * Returns the ID of the panel that a URL refers to, or null if there is none. Each copy of a repeated panel has an ID, such as
 * 0.1:web. A position without suffixes, such as 0.1, refers to the first copy, so it stays valid when the repetition changes.
 */
export function findPanel(rows: Row[], scope: Scope, wanted: string, editing: boolean): string | null {
  const r = parseInt(wanted, 10)
  const row = rows[r]
  if (!row) return null

  for (const rowCopy of copies(row.repeat, scope, editing)) {
    const prefix = `${r}${rowCopy.suffix}.`
    if (!wanted.startsWith(prefix) && !wanted.startsWith(`${r}.`)) continue

    for (const [i, panel] of (row.panels ?? []).entries()) {
      const ids = copies(panel.repeat, rowCopy.scope, editing).map(copy => `${prefix}${i}${copy.suffix}`)
      const found = wanted === `${r}.${i}` || wanted === `${prefix}${i}` ? ids[0] : ids.find(id => id === wanted)
      if (found !== undefined) return found
    }
  }
  return null
}
