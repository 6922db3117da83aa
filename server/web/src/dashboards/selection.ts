import { createContext } from 'preact'
import type { Variable } from './model'
import { everything, type Scope } from './variables'

/** The URL parameters that select the current values of the variables of a dashboard. */
export type Selection = [name: string, value: string][]

export const SelectionOf = createContext<Selection>([])

/** Returns the parameters for all variables, including those at their default, which depends on the viewer and on the time. */
export function selectionOf(variables: Variable[], scope: Scope | null): Selection {
  return variables.flatMap(({ name, constant }): Selection => {
    const value = scope?.get(name)
    if (!value || constant !== undefined) return []
    const values = value.all ? [everything] : value.filters && value.values.length === 0 ? [''] : value.values
    return values.map(v => [`var-${name}`, v])
  })
}

/** Adds a selection to the parameters of a link. The variables that the link already sets keep their values. */
export function putSelection(p: URLSearchParams, selection: Selection): void {
  const present = new Set(p.keys())
  for (const [name, value] of selection) if (!present.has(name)) p.append(name, value)
}
