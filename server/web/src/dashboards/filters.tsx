import { useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { usePolled } from '../polled'
import { labelValuesPath } from '../server'
import { Pick } from './fields'
import { Menu } from './menu'
import { operators, parseFilter } from './selectors'

/** The control of an ad hoc filter variable: a button to remove each filter, and a form to add one. */
export function Filters({ title, filters, choose }: { title: string, filters: string[], choose: (filters: string[]) => void }): JSX.Element {
  const remove = (filter: string): void => choose(filters.length === 1 ? [''] : filters.filter(f => f !== filter)) // an empty list would select the default
  return <span class="filters" role="group" aria-label={title}>
    <span class="what">{title}</span>
    {filters.map(f => {
      const text = parseFilter(f)?.join(' ') ?? f
      return <button key={f} aria-label={`Remove filter ${text}`} onClick={() => remove(f)}>{text} ×</button>
    })}
    <Menu stays text="+ Add filter">{close => <FilterForm add={f => {
      close()
      choose([...new Set([...filters, f])])
    }} />}</Menu>
  </span>
}

function FilterForm({ add }: { add: (filter: string) => void }): JSX.Element {
  const [label, setLabel] = useState('')
  const [operator, setOperator] = useState<string>('=')
  const [value, setValue] = useState('')
  const labels = usePolled<string[]>('labels', { limit: '1000' }, 0).data ?? []
  const values = usePolled<string[]>(labels.includes(label) ? labelValuesPath(label) : '', { limit: '1000' }, 0).data ?? []
  return <form class="edit" aria-label="Add filter" onSubmit={e => {
    e.preventDefault()
    add(`${label.trim()}|${operator}|${value}`)
  }}>
    <label><span class="what">Label</span><input required pattern="[^\|]+" list="filter-labels" autocomplete="off" value={label} onInput={e => setLabel(e.currentTarget.value)} /></label>
    <Pick label="Operator" value={operator} of={operators} set={setOperator} />
    <label><span class="what">Value</span><input list="filter-values" autocomplete="off" value={value} onInput={e => setValue(e.currentTarget.value)} /></label>
    <datalist id="filter-labels">{labels.filter(x => x !== '__name__').map(x => <option key={x} value={x} />)}</datalist>
    <datalist id="filter-values">{values.map(x => <option key={x} value={x} />)}</datalist>
    <button>Apply</button>
  </form>
}
