import type { ComponentChildren, JSX } from 'preact'
import { serverNow } from '../clock'
import { Editor } from '../editor'
import { Links, Mappings, Overrides, Thresholds, Transformations } from './details'
import { placeholderQuery, put } from './drafts'
import { Check, Field, Pick } from './fields'
import { calculations, calculationTitles, kinds, nameOf, type Panel, type Query, type Variable } from './model'
import { sizeOf } from './place'

const units = ['bytes', 'bytes/s', 'decimal bytes', 'bits/s', 'seconds', 'milliseconds', 'ratio', 'percent', 'number', 'integer', 'date', 'requests/s']
const legendValues = ['min', 'avg', 'max', 'last', 'sum'] as const
const numbered = ['number', 'gauge', 'bar']

const lastHour = (): { start: number, end: number } => ({ start: Math.floor(serverNow()) - 3600, end: Math.ceil(serverNow()) })

interface Props {
  panel: Panel
  variables: Variable[]
  errors: string[] // of its queries, as the server says them
  change: (f: (p: Panel) => void) => void
}

/** The editor for all options of a panel. */
export function PanelForm({ panel, variables, errors, change }: Props): JSX.Element {
  const set = <K extends keyof Panel>(name: K) => (value: Panel[K] | ''): void => change(p => put(p, name, value))
  const numeric = (name: 'decimals' | 'min' | 'max' | 'width' | 'height' | 'maxPoints') => (text: string): void => change(p => put(p, name, text === '' ? undefined : Number(text)))
  const [width, height] = sizeOf(panel)
  return <form class="edit" aria-label="Panel" onSubmit={e => e.preventDefault()}>
    <div class="fields">
      <Field label="Title" size={32} value={panel.title} set={set('title')} />
      <Pick label="Visualization" value={panel.type} of={kinds} set={type => type !== '' && change(p => kind(p, type))} />
      {panel.type !== 'text' && <Field label="Unit" value={panel.unit} list={units} placeholder="Automatic" set={set('unit')} />}
      <Field label="Width" type="number" size={3} value={width} set={numeric('width')} />
      <Field label="Height" type="number" size={3} value={height} set={numeric('height')} />
    </div>
    {panel.type === 'text' ? <label class="long"><span class="what">Text (Markdown)</span><textarea rows={8} value={panel.text ?? ''} onChange={e => set('text')(e.currentTarget.value)} /></label>
    : <Queries queries={panel.queries ?? []} errors={errors} change={f => change(p => f(p.queries ??= []))} />}
    {panel.type !== 'text' && <div class="fields">
      {numbered.includes(panel.type) && <Pick label="Calculation" value={panel.calculation} none="last" of={calculations.slice(1)} set={set('calculation')} />}
      {panel.type === 'graph' && <>
        <Pick label="Style" value={panel.draw} none="lines" of={['bars', 'points'] as const} set={set('draw')} />
        <Pick label="Scale" value={panel.scale} none="linear" of={['log'] as const} set={set('scale')} />
        <Pick label="Stacking" value={panel.stack} none="off" of={['normal', 'percent'] as const} set={set('stack')} />
        <Pick label="Legend" value={panel.legend} none="bottom" of={['right', 'none'] as const} set={set('legend')} />
        <Field label="Axis label" value={panel.axisLabel} set={set('axisLabel')} />
      </>}
      {panel.type === 'number' && <>
        <Field label="Show label" placeholder="version" value={panel.label} set={set('label')} />
        <Check label="Sparkline" value={!panel.noSparkline} set={on => set('noSparkline')(on ? undefined : true)} />
      </>}
      {panel.type === 'bar' && <Pick label="Sort by" value={panel.sortBy} none="value" of={['query']} set={set('sortBy')} />}
      {panel.type === 'table' && <>
        <Field label="Sort by" placeholder="Column" value={panel.sortBy} set={set('sortBy')} />
        <Check label="Descending" value={panel.sortDesc} set={on => set('sortDesc')(on || undefined)} />
      </>}
      <Field label="Decimals" type="number" size={3} value={panel.decimals} set={numeric('decimals')} />
      <Field label="Min" type="number" size={6} value={panel.min} set={numeric('min')} />
      <Field label="Max" type="number" size={6} value={panel.max} set={numeric('max')} />
      {variables.length > 0 && <Pick label="Repeat by" value={panel.repeat} none="None" of={variables.map(v => v.name)} set={name => change(p => {
        put(p, 'repeat', name)
        delete p.left
        delete p.top
      })} />}
    </div>}
    {panel.type === 'graph' && <div class="fields" role="group" aria-label="Legend values"><span class="what">Legend values</span>
      {[...new Set([...legendValues, ...panel.legendValues ?? []])].map(c => <Check key={c} label={calculationTitles[c]} value={panel.legendValues?.includes(c)}
        set={on => set('legendValues')([...(panel.legendValues ?? []).filter(x => x !== c), ...on ? [c] : []])} />)}
    </div>}
    {panel.type !== 'text' && <div class="fields">
      <Field label="Min interval" size={8} placeholder="1m" value={panel.minStep} set={set('minStep')} />
      <Field label="Max data points" type="number" size={4} value={panel.maxPoints} set={numeric('maxPoints')} />
      <Field label="Relative time" size={8} placeholder="24h" value={panel.range} set={set('range')} />
    </div>}
    <Field label="Description" size={64} value={panel.description} set={set('description')} />
    {panel.type !== 'text' && <>
      <Part name="Thresholds" count={panel.thresholds}><Thresholds of={panel} change={change} /></Part>
      <Part name="Value mappings" count={panel.mappings}><Mappings of={panel} change={change} /></Part>
      <Part name="Overrides" count={panel.overrides}><Overrides panel={panel} change={change} /></Part>
    </>}
    {panel.type === 'table' && <Part name="Transformations" count={panel.transformations}><Transformations panel={panel} change={change} /></Part>}
    <Part name="Links" count={panel.links}><Links of={panel} change={change} /></Part>
  </form>
}

/** A part of the form that is open where there is something in it. */
function Part({ name, count = [], children }: { name: string, count: unknown[] | undefined, children: ComponentChildren }): JSX.Element {
  return <details open={count.length > 0}><summary>{name}{count.length > 0 && ` (${count.length})`}</summary><div class="edit">{children}</div></details>
}

/** Makes a panel one of another kind: a text has no queries, and the others have no text. */
function kind(p: Panel, type: Panel['type']): void {
  p.type = type
  if (type !== 'text') delete p.text
  else delete p.queries
  if (type !== 'table') delete p.transformations
  if (type !== 'text') p.queries ??= [{ expr: placeholderQuery }]
}

function Queries({ queries, errors, change }: { queries: Query[], errors: string[], change: (f: (all: Query[]) => void) => void }): JSX.Element {
  const one = (i: number, f: (q: Query) => void): void => change(all => all[i] && f(all[i]))
  return <>
    {queries.map((q, i) => <div class="query" key={i}>
      <b aria-hidden="true">{nameOf(q, i)}</b>
      <Editor label={nameOf(q, i)} text={q.expr} error={errors[i] ?? ''} span={lastHour} focus={q.expr === placeholderQuery} runOnBlur run={text => text.trim() !== '' && text !== q.expr && one(i, x => x.expr = text)} />
      <Field label="Legend" size={16} placeholder="{{label}}" value={q.legend} set={text => one(i, x => put(x, 'legend', text))} />
      {queries.length > 1 && <button type="button" class="quiet" aria-label={`Remove query ${nameOf(q, i)}`} onClick={() => change(all => all.splice(i, 1))}>×</button>}
      {errors[i] && <p class="error" role="alert">{errors[i]}</p>}
    </div>)}
    <div class="fields"><button type="button" onClick={() => change(all => all.push({ expr: placeholderQuery }))}>Add query</button>
      <Check label="Instant" value={queries.every(q => q.instant)} set={on => change(all => all.forEach(q => put(q, 'instant', on || undefined)))} /></div>
  </>
}
