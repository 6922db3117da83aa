import type { JSX } from 'preact'
import { useContext } from 'preact/hooks'
import { list, listText, put } from './drafts'
import { Check, Field, IntegerField, NumberField, Pick, ValueUnit } from './fields'
import { colours, nameOf, type Link, type Looks, type Mapping, type Override, type Panel, type Threshold, type Transformation } from './model'

/** Changes something within a draft. */
type Change<T> = (f: (of: T) => void) => void

interface ListProps<T> {
  what: string // name of one item, for labels
  all: T[] | undefined
  fresh: T
  change: Change<T[]>
  draw: (item: T, change: Change<T>) => JSX.Element
}

/** An editable list, with buttons to add and remove items. */
function List<T>({ what, all = [], fresh, change, draw }: ListProps<T>): JSX.Element {
  return <>
    {all.map((item, i) => <div key={i} class="fields item" role="group" aria-label={`${what} ${i + 1}`}>
      {draw(item, f => change(x => x[i] !== undefined && f(x[i])))}
      <button type="button" class="quiet" aria-label={`Remove ${what} ${i + 1}`} onClick={() => change(x => x.splice(i, 1))}>×</button>
    </div>)}
    <button type="button" onClick={() => change(x => x.push(structuredClone(fresh)))}>Add {what}</button>
  </>
}

/** Changes a list that is left out where it is empty. */
const within = <K extends string, T>(change: Change<{ [name in K]?: T[] }>, name: K): Change<T[]> => f => change(of => {
  const next = of[name] ?? []
  f(next)
  put(of, name, next)
})

/** Names that stand for others. */
function Pairs({ what, from, to, all = {}, set }: { what: string, from: string, to: string, all: Record<string, string> | undefined, set: (all: Record<string, string> | undefined) => void }): JSX.Element {
  const entries = Object.entries(all)
  const change: Change<[string, string][]> = f => {
    const next = structuredClone(entries)
    f(next)
    set(next.length === 0 ? undefined : Object.fromEntries(next))
  }
  return <List what={what} all={entries} fresh={['', '']} change={change} draw={([key, value], one) => <>
    <Field label={from} value={key} check={text => Object.hasOwn(all, text) ? 'This name is already in the list.' : ''} set={text => one(x => x[0] = text)} />
    <Field label={to} value={value} set={text => one(x => x[1] = text)} />
  </>} />
}

export function Thresholds({ of, change }: { of: Looks, change: Change<Looks> }): JSX.Element {
  const all = within<'thresholds', Threshold>(change, 'thresholds')
  return <List what="threshold" all={of.thresholds} fresh={{ value: (of.thresholds?.at(-1)?.value ?? 0) + 1, color: 'red' }}
    change={f => all(x => {
      f(x)
      x.sort((a, b) => (a.value ?? -Infinity) - (b.value ?? -Infinity))
    })}
    draw={(t, one) => <>
      <NumberField label={t.value === undefined ? 'Base' : 'Threshold'} size={6} value={t.value} set={n => one(x => put(x, 'value', n))} />
      <Colour value={t.color} set={c => c !== '' && one(x => x.color = c)} />
    </>} />
}

function Colour({ value, none, set }: { value: string | undefined, none?: string, set: (colour: string) => void }): JSX.Element {
  return <Pick label="Color" value={value as typeof colours[number] | undefined} of={colours} set={set} {...none === undefined ? {} : { none }} />
}

const conditions = ['value', 'range', 'regex', 'no value'] as const
const conditionOf = (m: Mapping): typeof conditions[number] => m.empty ? 'no value' : m.regex !== undefined ? 'regex' : m.value !== undefined ? 'value' : 'range'

export function Mappings({ of, change }: { of: Looks, change: Change<Looks> }): JSX.Element {
  const setCondition = (to: typeof conditions[number] | '') => (m: Mapping): void => {
    for (const k of ['value', 'from', 'to', 'regex', 'empty'] as const) put(m, k, undefined)
    if (to === 'value') m.value = '0'
    if (to === 'range') m.from = 0
    if (to === 'regex') m.regex = '.*'
    if (to === 'no value') m.empty = true
  }
  return <List what="mapping" all={of.mappings} fresh={{ value: '0', text: 'none' }} change={within<'mappings', Mapping>(change, 'mappings')} draw={(m, one) => <>
    <Pick label="Condition" value={conditionOf(m)} of={conditions} set={to => one(setCondition(to))} />
    {m.value !== undefined && <Field label="Value" value={m.value} set={text => one(x => x.value = text)} />}
    {conditionOf(m) === 'range' && <>
      <NumberField label="From" size={6} value={m.from} set={n => one(x => put(x, 'from', n))} />
      <NumberField label="To" size={6} value={m.to} set={n => one(x => put(x, 'to', n))} />
    </>}
    {m.regex !== undefined && <Field label="Regular expression" value={m.regex} set={text => one(x => x.regex = text)} />}
    <Field label="Display text" value={m.text} set={text => one(x => put(x, 'text', text))} />
    <Colour value={m.color} none="Default" set={c => one(x => put(x, 'color', c))} />
  </>} />
}

export function Links({ of, change }: { of: { links?: Link[] }, change: Change<{ links?: Link[] }> }): JSX.Element {
  return <List what="link" all={of.links} fresh={{ title: 'More', url: 'https://' }} change={within<'links', Link>(change, 'links')} draw={(l, one) => <>
    <Field label="Link title" value={l.title} set={text => one(x => x.title = text)} />
    <Pick label="Link to" value={l.dashboard === undefined ? 'URL' : 'dashboard'} of={['URL', 'dashboard'] as const} set={to => one(x => {
      const [previous, next] = to === 'dashboard' ? ['url', 'dashboard'] as const : ['dashboard', 'url'] as const
      x[next] = x[previous] ?? ''
      put(x, previous, undefined)
      put(x, 'variables', undefined)
    })} />
    {l.dashboard === undefined ? <Field label="URL" size={32} value={l.url} set={text => one(x => x.url = text)} /> : <>
      <Field label="Dashboard ID" value={l.dashboard} set={text => one(x => x.dashboard = text)} />
      <Pairs what="variable" from="Variable" to="Value" all={l.variables} set={all => one(x => put(x, 'variables', all))} />
    </>}
  </>} />
}

const targets = ['name', 'regex', 'query', 'except'] as const

/** Edits the display options that apply to only some series or columns. */
export function Overrides({ panel, change }: { panel: Panel, change: Change<Panel> }): JSX.Element {
  const unit = useContext(ValueUnit)
  const graph = panel.type === 'graph'
  const queries = (panel.queries ?? []).map(nameOf)
  return <List what="override" all={panel.overrides} fresh={{ name: '' }} change={within<'overrides', Override>(change, 'overrides')} draw={(o, one) => {
    const target = targets.find(k => o[k] !== undefined) ?? 'name'
    const text = (name: 'title' | 'unit') => (value: string): void => one(x => put(x, name, value))
    const number = (name: 'decimals' | 'min' | 'max') => (value: number | undefined): void => one(x => put(x, name, value))
    return <ValueUnit value={o.unit ?? unit}>
      <Pick label="Match by" value={target} of={targets} set={to => to !== '' && one(x => {
        for (const k of targets) put(x, k, undefined)
        if (to === 'except') x.except = []
        else x[to] = to === 'query' ? queries[0] ?? 'A' : ''
      })} />
      {target === 'query' ? <Pick label="Query" value={o.query} of={queries} set={q => one(x => x.query = q)} />
      : target === 'except' ? <Field label="All except" placeholder="a, b" value={listText(o.except)} set={names => one(x => x.except = list(names))} /> : <Field label={target === 'name' ? 'Series or column' : 'Regular expression'} value={o[target]} set={value => one(x => x[target] = value)} />}
      <Field label="Display name" value={o.title} set={text('title')} />
      <Field label="Unit" value={o.unit} set={text('unit')} />
      <IntegerField label="Decimals" min={0} max={15} size={3} value={o.decimals} set={number('decimals')} />
      <NumberField label="Min" size={6} value={o.min} set={number('min')} />
      <NumberField label="Max" size={6} value={o.max} set={number('max')} />
      <Colour value={o.color} none="Automatic" set={c => one(x => put(x, 'color', c))} />
      <Pick label="Hidden" value={o.hidden === undefined ? undefined : o.hidden ? 'yes' : 'no'} none="Default" of={['yes', 'no'] as const} set={to => one(x => put(x, 'hidden', to === '' ? undefined : to === 'yes'))} />
      {graph && <>
        <Pick label="Style" value={o.draw} none="Default" of={['lines', 'bars', 'points'] as const} set={to => one(x => put(x, 'draw', to))} />
        <Pick label="Scale" value={o.scale} none="Default" of={['linear', 'log'] as const} set={to => one(x => put(x, 'scale', to))} />
        <Pick label="Stacking" value={o.stack} none="Default" of={['normal', 'percent', 'none'] as const} set={to => one(x => put(x, 'stack', to))} />
        <Check label="Right axis" value={o.axis === 'right'} set={on => one(x => put(x, 'axis', on ? 'right' : undefined))} />
        <Check label="Hide from legend" value={o.hideFromLegend} set={on => one(x => put(x, 'hideFromLegend', on || undefined))} />
        <Check label="Hide from tooltip" value={o.hideFromTooltip} set={on => one(x => put(x, 'hideFromTooltip', on || undefined))} />
        <Check label="Negative Y" value={o.negate} set={on => one(x => put(x, 'negate', on || undefined))} />
      </>}
      <Thresholds of={o} change={one} />
      <Mappings of={o} change={one} />
      <Links of={o} change={one} />
    </ValueUnit>
  }} />
}

const steps = ['organize', 'joinByField', 'merge'] as const

/** Edits the transformations of a table, which are applied in order. */
export function Transformations({ panel, change }: { panel: Panel, change: Change<Panel> }): JSX.Element {
  return <List what="transformation" all={panel.transformations} fresh={{ type: 'organize' }} change={within<'transformations', Transformation>(change, 'transformations')} draw={(t, one) => {
    const names = (name: 'include' | 'exclude' | 'order') => (text: string): void => one(x => put(x, name, list(text)))
    return <>
      <Pick label="Transformation" value={t.type} of={steps} set={type => type !== '' && one(x => {
        for (const k of ['field', 'mode', 'include', 'exclude', 'order', 'rename'] as const) put(x, k, undefined)
        x.type = type
        if (type === 'joinByField') x.field = 'instance'
      })} />
      {t.type === 'joinByField' && <>
        <Field label="Join on column" value={t.field} set={text => one(x => x.field = text)} />
        <Check label="Inner join" value={t.mode === 'inner'} set={on => one(x => put(x, 'mode', on ? 'inner' : undefined))} />
      </>}
      {t.type === 'organize' && <>
        <Field label="Include columns" placeholder="a, b" value={listText(t.include)} set={names('include')} />
        <Field label="Exclude columns" placeholder="a, b" value={listText(t.exclude)} set={names('exclude')} />
        <Field label="Column order" placeholder="a, b" value={listText(t.order)} set={names('order')} />
        <Pairs what="column rename" from="Column" to="New name" all={t.rename} set={all => one(x => put(x, 'rename', all))} />
      </>}
    </>
  }} />
}
