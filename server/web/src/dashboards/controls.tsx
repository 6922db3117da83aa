import { useEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { Span } from '../span'
import { choices, textOf, type Choices } from './choices'
import { Field } from './fields'
import { Filters } from './filters'
import { Menu } from './menu'
import type { Variable } from './model'
import { everything, type Scope } from './variables'

interface Props {
  variables: Variable[]
  scope: Scope
  span: Span
  choose: (name: string, values: string[]) => void
}

const named = 2 // values that the button names

/** The drop-down menus for the variables of a dashboard. */
export function Controls({ variables, scope, span, choose }: Props): JSX.Element {
  return <>{variables.filter(v => !v.hidden && v.constant === undefined).map(v => {
    const { shown = [], values = [] } = scope.get(v.name) ?? {}
    const text = shown.length === 0 ? 'None' : shown.slice(0, named).join(', ') + (shown.length > named ? ` and ${shown.length - named} more` : '')
    const title = v.title ?? v.name
    if (v.filters) return <Filters key={v.name} title={title} filters={values} choose={filters => choose(v.name, filters)} />
    if (v.textbox !== undefined) return <Field key={v.name} label={title} value={values[0]} set={typed => choose(v.name, [typed])} />
    return <Menu key={v.name} stays title={`${title}: ${shown.join(', ')}`} text={<><span class="what">{title}</span> <span class="value">{text}</span> <span aria-hidden="true">▾</span></>}>
      {close => <Values variable={v} scope={scope} span={span} choose={selected => {
        if (!v.multi) close()
        choose(v.name, selected)
      }} />}
    </Menu>
  })}</>
}

/** Returns the values that match a search text, starting with an exact match. The server has already filtered plain label values. */
function matching(v: Variable, options: Choices['options'], typed: string): string[] {
  const wanted = typed.toLowerCase()
  const filtered = v.label !== undefined && v.query === undefined && !v.regex && !v.grafanaRegex
  const exact = (text: string): number => Number(text.toLowerCase() === wanted)
  return [...options].filter(([, text]) => filtered || text.toLowerCase().includes(wanted)).sort((a, b) => exact(b[1]) - exact(a[1])).map(([value]) => value)
}

/** The options of a variable. They are requested from the server as the user types. */
function Values({ variable: v, scope, span, choose }: { variable: Variable, scope: Scope, span: Span, choose: (values: string[]) => void }): JSX.Element {
  const session = useSession()
  const [typed, type] = useState('')
  const [found, set] = useState<Choices['options'] | null>(null)
  const [error, fail] = useState('')
  useEffect(() => {
    const abort = new AbortController()
    choices(session.server, v, scope, span, typed, abort.signal).then(({ options }) => {
      set(options)
      fail('')
    }, (e: unknown) => abort.signal.aborted || fail(errorMessage(e)))
    return () => abort.abort()
  }, [typed])
  const { all: isAll, values = [] } = scope.get(v.name) ?? {}
  const now = isAll ? [everything] : values
  const all = [...v.all && typed === '' ? [everything] : [], ...typed === '' ? now.filter(x => x !== everything && found && !found.has(x)) : [], ...found ? matching(v, found, typed) : []]
  const pick = (value: string, on: boolean): void => {
    if (!v.multi || value === everything) choose([value])
    else {
      const others = now.filter(x => x !== value && x !== everything)
      choose(on ? [...others, value] : others)
    }
  }
  // The displayed options may still be those of an earlier keystroke, so they are requested again.
  const pickFirst = (text: string): void => void choices(session.server, v, scope, span, text).then(({ options }) => {
    const first = matching(v, options, text)[0]
    if (first !== undefined) pick(first, !now.includes(first))
  }, (e: unknown) => fail(errorMessage(e)))
  const onKey = (e: KeyboardEvent): void => {
    const input = e.target as HTMLInputElement
    if (e.key !== 'Enter' || e.isComposing) return
    e.preventDefault() // it would otherwise reopen the menu, whose button takes the focus
    if (input.type !== 'search') pick(input.value, !input.checked)
    else if (input.value !== '') {
      input.select()
      pickFirst(input.value)
    }
  }
  return <div class="choices" onKeyDown={onKey}>
    <input type="search" aria-label={`Search values of ${v.title ?? v.name}`} placeholder="Search" value={typed} onInput={e => type(e.currentTarget.value)} />
    {error !== '' && <p class="error" role="alert">{error}</p>}
    {found && all.length === 0 && <p class="note">{typed === '' ? 'No values in this time range.' : 'No matching values.'}</p>}
    {all.slice(0, 200).map(x => <label key={x}>
      <input type={v.multi ? 'checkbox' : 'radio'} name={`var-${v.name}`} value={x} checked={now.includes(x)} onChange={e => pick(x, e.currentTarget.checked)} />
      <span>{textOf(v, x, found ?? undefined)}</span>
    </label>)}
    {all.length > 200 && <p class="note">Showing the first 200 values. Type to filter the list.</p>}
  </div>
}
