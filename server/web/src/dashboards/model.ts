/** A dashboard as the API returns and accepts it. The manual page dashboard-format.md describes each field. */
export interface Dashboard {
  title: string
  description?: string
  tags?: string[]
  range?: string
  from?: string
  interval?: string
  links?: Link[]
  variables?: Variable[]
  annotations?: Annotation[]
  rows?: Row[]
}

export interface Annotation { name: string, alerts?: boolean, match?: string, query?: string, valueAsTime?: boolean, text?: string, color?: string, disabled?: boolean }

export interface Variable {
  name: string
  title?: string
  query?: string
  label?: string
  match?: string
  values?: string[]
  intervals?: string[]
  constant?: string
  textbox?: string
  filters?: boolean
  texts?: Record<string, string>
  regex?: string
  grafanaRegex?: string
  sort?: 'descending' | 'query'
  multi?: boolean
  all?: boolean
  allValue?: string
  default?: string[]
  hidden?: boolean
}

export interface Row { title?: string, collapsed?: boolean, repeat?: string, panels?: Panel[] }

export const kinds = ['graph', 'number', 'gauge', 'bar', 'table', 'heatmap', 'timeline', 'text'] as const
export type Kind = typeof kinds[number]

export interface Panel extends Looks {
  title?: string
  type: Kind
  description?: string
  width?: number
  height?: number
  left?: number
  top?: number
  repeat?: string
  calculation?: Calculation
  legend?: 'bottom' | 'right' | 'none'
  legendValues?: Calculation[]
  sortBy?: string
  sortDesc?: boolean
  label?: string
  noSparkline?: boolean
  range?: string
  from?: string
  minStep?: string
  maxPoints?: number
  stepFactor?: number
  axisLabel?: string
  text?: string
  links?: Link[]
  queries?: Query[]
  transformations?: Transformation[]
  overrides?: Override[]
}

export const calculations = ['last', 'lastNotNull', 'first', 'min', 'max', 'avg', 'sum', 'difference', 'range', 'delta', 'count', 'name'] as const
export type Calculation = typeof calculations[number]

export const calculationTitles: Record<Calculation, string> = {
  last: 'Last', lastNotNull: 'Last *', first: 'First', min: 'Min', max: 'Max', avg: 'Mean', sum: 'Total', difference: 'Difference', range: 'Range', delta: 'Delta', count: 'Count', name: 'Name',
}

export interface Query { name?: string, expr: string, legend?: string, instant?: boolean, hidden?: boolean, interval?: string, intervalVariable?: string }

export const colours = ['green', 'yellow', 'orange', 'red', 'blue', 'purple', 'grey'] as const

export interface Looks {
  unit?: string
  decimals?: number
  min?: number
  max?: number
  stack?: 'normal' | 'percent' | 'none'
  scale?: 'linear' | 'log'
  draw?: 'lines' | 'bars' | 'points'
  color?: string
  thresholds?: Threshold[]
  mappings?: Mapping[]
  replace?: Replace // not part of the format: useRegexes adds it for display
}

/** Returns the template with its groups expanded if a regex matches the whole input, and otherwise null. */
export type Replace = (regex: string, input: string, template?: string) => string | null

export interface Threshold { value?: number, color: string }
export interface Mapping { value?: string, from?: number, to?: number, regex?: string, empty?: boolean, text?: string, color?: string }

export interface Override extends Looks {
  query?: string
  name?: string
  regex?: string
  except?: string[]
  title?: string
  axis?: 'right'
  negate?: boolean
  hidden?: boolean
  hideFromLegend?: boolean
  hideFromTooltip?: boolean
  links?: Link[]
}

export interface Transformation {
  type: 'joinByField' | 'merge' | 'organize'
  field?: string
  mode?: 'outer' | 'inner'
  include?: string[]
  exclude?: string[]
  order?: string[]
  rename?: Record<string, string>
}

export interface Link { title: string, url?: string, dashboard?: string, variables?: Record<string, string> }

/** An entry of the list of dashboards. */
export interface Entry { id: string, title: string, description?: string, tags?: string[], source: Source, team?: string, shared?: boolean, error?: string }
export type Source = 'shipped' | 'file' | 'stored'

/** A dashboard as it is read: version is what a save names. */
export interface Read { id: string, source: Source, version: string, team?: string, shared?: boolean, dashboard: Dashboard }

/** What became of a file that was opened. */
export interface Taken { id: string, dashboard: Dashboard, notes?: { panel?: string, text: string }[] }

/** Returns the default name of the query at an index: A to Z, then AA and so on. */
export const letterOf = (i: number): string => (i < 26 ? '' : String.fromCharCode(64 + Math.floor(i / 26))) + String.fromCharCode(65 + i % 26)

/** Returns the name by which overrides refer to a query. */
export const nameOf = (q: Query, i: number): string => q.name ?? letterOf(i)

/** Returns the name of the table column of one of a panel's queries. */
export const columnOf = (all: Query[], q: Query, i: number): string =>
  q.name === undefined && !q.hidden && all.filter(other => !other.hidden).length === 1 ? 'Value' : nameOf(q, i)
