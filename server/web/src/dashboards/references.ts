import { put } from './drafts'
import { columnOf, letterOf, nameOf, type Dashboard, type Panel, type Query } from './model'
import { withRenamed } from './variables'

/** Adds or removes queries. Their names follow from their positions, so it updates the overrides and columns that refer to them. */
export function changeQueries(panel: Panel, change: (queries: Query[]) => void): void {
  const queries = panel.queries ?? []
  const before = new Map(queries.map((q, i) => [q, { name: nameOf(q, i), column: columnOf(queries, q, i) }]))
  change(queries)
  put(panel, 'queries', queries)

  // Regexes and link templates can refer to a column, so it keeps its name.
  const refersToColumns = panel.type === 'table' && (panel.transformations ?? panel.overrides ?? panel.sortBy) !== undefined
  queries.forEach((q, i) => {
    const column = before.get(q)?.column
    if (refersToColumns && column !== undefined && column !== columnOf(queries, q, i)) q.name = column
  })

  // The letter of a position can be the name of another query.
  queries.forEach((q, i) => {
    if (q.name !== undefined || !queries.some(other => other.name === letterOf(i))) return
    const taken = queries.map(nameOf)
    let next = i + 1
    while (taken.includes(letterOf(next))) next++
    q.name = letterOf(next)
  })

  const renamed = new Map(queries.map((q, i) => [before.get(q)?.name, nameOf(q, i)]))
  put(panel, 'overrides', panel.overrides?.flatMap(o => {
    if (o.query === undefined) return [o]
    const query = renamed.get(o.query)
    return query === undefined ? [] : [{ ...o, query }]
  }))
}

/** The keys whose values are never substituted, so that a dollar sign in them is only text. */
const literalKeys = new Set(['values', 'constant', 'textbox', 'default', 'texts', 'mappings', 'tags'])

/** The keys whose values are the name of a variable. */
const nameKeys = new Set(['repeat', 'intervalVariable'])

/** Renames a variable wherever the dashboard uses it. */
export function renameVariable(dashboard: Dashboard, from: string, to: string): void {
  // The keys of a link's variables are chosen by the user, and have no special meaning.
  const visit = (part: Record<string, unknown>, hasUserKeys: boolean): void => {
    for (const [key, value] of Object.entries(part)) {
      if (!hasUserKeys && literalKeys.has(key)) continue
      if (typeof value === 'string') part[key] = !hasUserKeys && nameKeys.has(key) && value === from ? to : withRenamed(value, from, to)
      else if (typeof value === 'object' && value !== null) visit(value as Record<string, unknown>, key === 'variables')
    }
  }
  visit(dashboard as unknown as Record<string, unknown>, false)

  for (const v of dashboard.variables ?? []) if (v.name === from) v.name = to
}

/** Removes a variable, and the options that would be invalid without it. Queries keep their references. */
export function removeVariable(dashboard: Dashboard, name: string): void {
  put(dashboard, 'variables', dashboard.variables?.filter(v => v.name !== name))

  const rows = dashboard.rows ?? []
  const panels = rows.flatMap(r => r.panels ?? [])
  for (const part of [...rows, ...panels]) if (part.repeat === name) delete part.repeat
  for (const panel of panels) if (panel.minStep === `$${name}`) delete panel.minStep
  for (const query of panels.flatMap(p => p.queries ?? [])) if (query.intervalVariable === name) delete query.intervalVariable
}
