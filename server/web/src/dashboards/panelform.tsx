import type { ComponentChildren, JSX } from 'preact'
import { useState } from 'preact/hooks'
import { thresholdUnit } from '../alerts/threshold'
import { serverNow } from '../clock'
import { Editor } from '../editor'
import { Links, Mappings, Overrides, Thresholds, Transformations } from './details'
import { placeholderQuery, put, putRange } from './drafts'
import { Check, checkDuration, checkRange, Field, IntegerField, NumberField, Pick, TextArea, ValueUnit } from './fields'
import { calculations, calculationTitles, kinds, nameOf, type Panel, type Query, type Variable } from './model'
import { columns, sizeOf } from './place'
import { changeQueries } from './references'

const units = ['bytes', 'bytes/s', 'decimal bytes', 'bits/s', 'seconds', 'milliseconds', 'ratio', 'percent', 'number', 'integer', 'none', 'date', 'requests/s']
const legendValues = ['min', 'avg', 'max', 'last', 'sum'] as const
const numbered = ['number', 'gauge', 'bar']

const lastHour = (): { start: number, end: number } => ({ start: Math.floor(serverNow()) - 3600, end: Math.ceil(serverNow()) })

interface Props {
  panel: Panel
  variables: Variable[]
  errors: string[] // of its queries, as the server says them
  change: (f: (p: Panel) => void) => void
}

type Change = Props['change']

/** Returns a function that creates the change handler of a panel's field. */
const setterOf = (change: Change) => <K extends keyof Panel>(name: K) => (value: Panel[K] | ''): void => change(p => put(p, name, value))

/** The editor of a panel: its queries below the preview, and its options in sections next to it. */
export function PanelForm({ panel, variables, errors, change }: Props): JSX.Element {
  const set = setterOf(change)
  const [width, height] = sizeOf(panel)
  const hasData = panel.type !== 'text'
  return <form class="edit panel-editor" aria-label="Panel" onSubmit={e => e.preventDefault()}>
    <div class="edit source">
      {hasData ? <>
        <h2>Queries</h2>
        <Queries queries={panel.queries ?? []} errors={errors} change={f => change(p => changeQueries(p, f))} />
        <Section name="Query options" open={(panel.minStep ?? panel.maxPoints ?? panel.range ?? panel.from) !== undefined}>
          <Field label="Min interval" placeholder="Automatic, or such as 1m" value={panel.minStep} check={text => variables.some(v => text === `$${v.name}`) ? '' : checkDuration(text)} set={set('minStep')} />
          <IntegerField label="Max data points" min={1} max={2000} placeholder="Panel width" value={panel.maxPoints} set={set('maxPoints')} />
          <Field label="Relative time" placeholder="Dashboard range, 24h or now/d" value={panel.from ?? panel.range} check={checkRange} set={text => change(p => putRange(p, text))} />
        </Section>
      </> : <TextArea label="Text (Markdown)" value={panel.text} set={set('text')} />}
    </div>
    <ValueUnit value={panel.unit ?? thresholdUnit(panel.queries?.[0]?.expr ?? '')}><div class="options">
      <Section name="Panel" open>
        <Field label="Title" value={panel.title} set={set('title')} />
        <Pick label="Visualization" value={panel.type} of={kinds} set={type => type !== '' && change(p => kind(p, type))} />
        <div class="long"><Field label="Description" value={panel.description} set={set('description')} /></div>
      </Section>
      {hasData && <Section name="Values" open>
        <Field label="Unit" value={panel.unit} list={units} placeholder="Automatic" set={set('unit')} />
        <IntegerField label="Decimals" min={0} max={15} placeholder="Automatic" value={panel.decimals} set={set('decimals')} />
        <NumberField label="Min" placeholder="Automatic" value={panel.min} set={set('min')} />
        <NumberField label="Max" placeholder="Automatic" value={panel.max} set={set('max')} />
      </Section>}
      <TypeOptions panel={panel} change={change} />
      {hasData && <>
        <ListSection name="Thresholds" items={panel.thresholds}><Thresholds of={panel} change={change} /></ListSection>
        <ListSection name="Value mappings" items={panel.mappings}><Mappings of={panel} change={change} /></ListSection>
        <ListSection name="Overrides" items={panel.overrides}><Overrides panel={panel} change={change} /></ListSection>
      </>}
      {panel.type === 'table' && <ListSection name="Transformations" items={panel.transformations}><Transformations panel={panel} change={change} /></ListSection>}
      <ListSection name="Links" items={panel.links}><Links of={panel} change={change} /></ListSection>
      <Section name="Size and repetition" open={panel.repeat !== undefined}>
        <IntegerField label="Width" min={1} max={columns} value={width} set={n => change(p => {
          put(p, 'width', n)
          if (p.left !== undefined) p.left = Math.min(p.left, columns - sizeOf(p)[0])
        })} />
        <IntegerField label="Height" min={1} max={200} value={height} set={set('height')} />
        {variables.length > 0 && <Pick label="Repeat by" value={panel.repeat} none="None" of={variables.map(v => v.name)} set={name => change(p => {
          put(p, 'repeat', name)
          delete p.left
          delete p.top
        })} />}
      </Section>
    </div></ValueUnit>
  </form>
}

/** The options that depend on the visualization. */
function TypeOptions({ panel, change }: { panel: Panel, change: Change }): JSX.Element | null {
  const set = setterOf(change)
  if (panel.type === 'graph') return <>
    <Section name="Graph" open>
      <Pick label="Style" value={panel.draw} none="lines" of={['bars', 'points'] as const} set={set('draw')} />
      <Pick label="Stacking" value={panel.stack} none="off" of={['normal', 'percent'] as const} set={set('stack')} />
      <Pick label="Scale" value={panel.scale} none="linear" of={['log'] as const} set={set('scale')} />
      <Field label="Axis label" value={panel.axisLabel} set={set('axisLabel')} />
    </Section>
    <Section name="Legend" open>
      <Pick label="Position" value={panel.legend} none="bottom" of={['right', 'none'] as const} set={set('legend')} />
      <div class="fields long" role="group" aria-label="Legend values"><span class="what long">Legend values</span>
        {[...new Set([...legendValues, ...panel.legendValues ?? []])].map(c => <Check key={c} label={calculationTitles[c]} value={panel.legendValues?.includes(c)}
          set={on => set('legendValues')([...(panel.legendValues ?? []).filter(x => x !== c), ...on ? [c] : []])} />)}
      </div>
    </Section>
  </>
  if (panel.type !== 'table' && !numbered.includes(panel.type)) return null
  return <Section name="Display" open>
    {panel.type !== 'table' && <Pick label="Calculation" value={panel.calculation} none="last" of={calculations.slice(1)} set={set('calculation')} />}
    {panel.type === 'number' && <>
      <Field label="Show label" placeholder="version" value={panel.label} set={set('label')} />
      <Check label="Sparkline" value={!panel.noSparkline} set={on => set('noSparkline')(on ? undefined : true)} />
    </>}
    {panel.type === 'bar' && <Pick label="Sort by" value={panel.sortBy} none="value" of={['query']} set={set('sortBy')} />}
    {panel.type === 'table' && <>
      <Field label="Sort by" placeholder="Column" value={panel.sortBy} set={set('sortBy')} />
      <Check label="Descending" value={panel.sortDesc} set={on => set('sortDesc')(on || undefined)} />
    </>}
  </Section>
}

/** A collapsible group of fields. open is only its initial state, so that clearing a field does not hide it. */
function Section({ name, open, children }: { name: string, open: boolean, children: ComponentChildren }): JSX.Element {
  const [initiallyOpen] = useState(open)
  return <details open={initiallyOpen}><summary>{name}</summary><div class="section">{children}</div></details>
}

/** A section for a list, which starts open if the list has items. */
function ListSection({ name, items = [], children }: { name: string, items: unknown[] | undefined, children: ComponentChildren }): JSX.Element {
  return <Section name={items.length > 0 ? `${name} (${items.length})` : name} open={items.length > 0}><div class="edit long">{children}</div></Section>
}

/** Changes the type of a panel. A text panel has no queries, and the others have no text. */
function kind(p: Panel, type: Panel['type']): void {
  p.type = type
  if (type !== 'text') delete p.text
  else changeQueries(p, all => all.splice(0))
  if (type !== 'table') delete p.transformations
  if (type !== 'text') p.queries ??= [{ expr: placeholderQuery }]
}

function Queries({ queries, errors, change }: { queries: Query[], errors: string[], change: (f: (all: Query[]) => void) => void }): JSX.Element {
  const one = (i: number, f: (q: Query) => void): void => change(all => all[i] && f(all[i]))
  return <>
    {queries.map((q, i) => <div class="query" key={i}>
      <b aria-hidden="true">{nameOf(q, i)}</b>
      <Editor label={nameOf(q, i)} text={q.expr} error={errors[i] ?? ''} span={lastHour} focus={q.expr === placeholderQuery} runOnBlur run={text => text !== q.expr && one(i, x => x.expr = text)} />
      <Field label="Legend" size={16} placeholder="{{label}}" value={q.legend} set={text => one(i, x => put(x, 'legend', text))} />
      {queries.length > 1 && <button type="button" class="quiet" aria-label={`Remove query ${nameOf(q, i)}`} onClick={() => change(all => all.splice(i, 1))}>×</button>}
      {q.expr.trim() === '' && <p class="error" role="alert">Enter a query{queries.length > 1 && ', or remove this one'}.</p>}
      {errors[i] && <p class="error" role="alert">{errors[i]}</p>}
    </div>)}
    <div class="fields"><button type="button" onClick={() => change(all => all.push({ expr: placeholderQuery }))}>Add query</button>
      <Check label="Instant" value={queries.every(q => q.instant)} set={on => change(all => all.forEach(q => put(q, 'instant', on || undefined)))} /></div>
  </>
}
