import type { JSX } from 'preact'
import { go } from '../address'
import { list, listText, put, putRange } from './drafts'
import { Check, checkDuration, checkRange, Field, Pick } from './fields'
import { colours, type Annotation, type Dashboard, type Variable } from './model'
import { removeVariable, renameVariable } from './references'

interface Props { dashboard: Dashboard, change: (f: (d: Dashboard) => void) => void }

/** The editor for the settings and variables of a dashboard. */
export function Settings({ dashboard, change }: Props): JSX.Element {
  const set = (name: 'description' | 'interval') => (text: string): void => change(d => put(d, name, text))
  const checkName = (name: string): string => {
    if (!/^_?[A-Za-z0-9]\w*$/.test(name)) return 'Use letters, digits and _, and do not start with __.'
    return dashboard.variables?.some(v => v.name === name) ? 'Another variable has this name.' : ''
  }
  const rename = (from: string, to: string): void => {
    change(d => renameVariable(d, from, to))

    // The variable keeps its selection.
    const params = [...new URLSearchParams(location.search)].map(([name, value]) => [name === `var-${from}` ? `var-${to}` : name, value])
    go(`dashboards?${new URLSearchParams(params).toString()}`, 'replace')
  }

  return <form class="edit" aria-label="Dashboard" onSubmit={e => e.preventDefault()}>
    <div class="fields">
      <Field label="Tags" placeholder="a, b" value={listText(dashboard.tags)} set={text => change(d => put(d, 'tags', list(text)))} />
      <Field label="Default time range" size={10} placeholder="1h, or now/d" value={dashboard.from ?? dashboard.range} check={checkRange} set={text => change(d => putRange(d, text))} />
      <Field label="Scrape interval" size={5} placeholder="Auto" value={dashboard.interval} check={checkDuration} set={set('interval')} />
      <Field label="Description" size={48} value={dashboard.description} set={set('description')} />
    </div>
    {(dashboard.variables ?? []).map((v, i) => <VariableForm key={i} variable={v} change={f => change(d => d.variables?.[i] && f(d.variables[i]))}
      checkName={checkName} rename={to => rename(v.name, to)} remove={() => change(d => removeVariable(d, v.name))} />)}
    <button type="button" onClick={() => change(d => (d.variables ??= []).push({ name: unusedName('instance', d.variables), label: 'instance', match: 'up' }))}>Add variable</button>
    {(dashboard.annotations ?? []).map((a, i) => <AnnotationForm key={i} annotation={a} change={f => change(d => d.annotations?.[i] && f(d.annotations[i]))} remove={() => change(d => put(d, 'annotations', d.annotations?.filter((_, k) => k !== i)))} />)}
    <button type="button" onClick={() => change(d => (d.annotations ??= []).push({ name: unusedName('Alerts', d.annotations), alerts: true }))}>Add annotation</button>
  </form>
}

/** Returns a name that is not in use, with a number appended if necessary. */
function unusedName(stem: string, used: { name: string }[]): string {
  for (let i = 1; ; i++) {
    const name = i === 1 ? stem : `${stem}${i}`
    if (!used.some(x => x.name === name)) return name
  }
}

const sources = ['label values', 'query', 'custom', 'interval', 'text box', 'ad hoc filters', 'constant'] as const

const sourceOf = (v: Variable): typeof sources[number] =>
  v.query !== undefined ? 'query' : v.label !== undefined ? 'label values' : v.values ? 'custom' : v.intervals ? 'interval' : v.textbox !== undefined ? 'text box' : v.filters ? 'ad hoc filters' : 'constant'

function AnnotationForm({ annotation: a, change, remove }: { annotation: Annotation, change: (f: (a: Annotation) => void) => void, remove: () => void }): JSX.Element {
  const text = (name: 'match' | 'text' | 'color') => (value: string): void => change(x => put(x, name, value))
  return <div class="fields variable">
    <Field label="Annotation name" size={10} value={a.name} set={name => change(x => x.name = name)} />
    <Pick label="Source" value={a.alerts ? 'alerts' : 'query'} of={['alerts', 'query']} set={to => change(x => {
      for (const k of ['alerts', 'match', 'query', 'valueAsTime'] as const) put(x, k, undefined)
      Object.assign(x, to === 'alerts' ? { alerts: true } : { query: 'changes(process_start_time_seconds[$__rate_interval])' })
    })} />
    {a.alerts ? <Field label="Label matchers" size={24} placeholder={'{severity="critical"}'} value={a.match} set={text('match')} /> : <>
      <Field label="Annotation query" size={40} value={a.query} set={query => change(x => x.query = query)} />
      <Check label="Value is a time (ms)" value={a.valueAsTime} set={on => change(x => put(x, 'valueAsTime', on || undefined))} />
    </>}
    <Field label="Text" placeholder="{{label}}" value={a.text} set={text('text')} />
    <Pick<string> label="Color" value={a.color} none="Default" of={colours} set={text('color')} />
    <Check label="Enabled by default" value={!a.disabled} set={on => change(x => put(x, 'disabled', !on || undefined))} />
    <button type="button" class="quiet" aria-label={`Remove annotation ${a.name}`} onClick={remove}>×</button>
  </div>
}

interface VariableProps {
  variable: Variable
  change: (f: (v: Variable) => void) => void
  checkName: (name: string) => string
  rename: (to: string) => void
  remove: () => void
}

function VariableForm({ variable: v, change, checkName, rename, remove }: VariableProps): JSX.Element {
  const source = sourceOf(v)
  const text = (name: 'title' | 'label' | 'match' | 'query' | 'regex' | 'grafanaRegex' | 'allValue') => (value: string): void => change(x => put(x, name, value))
  const setSource = (to: typeof source): void => change(x => {
    for (const k of ['query', 'label', 'match', 'values', 'intervals', 'constant', 'textbox', 'filters', 'regex', 'grafanaRegex', 'sort', 'default'] as const) put(x, k, undefined)
    if (to === 'query') x.query = 'up'
    if (to === 'label values') x.label = 'instance'
    if (to === 'custom') x.values = ['a', 'b']
    if (to === 'interval') x.intervals = ['auto', '1m', '5m']
    if (to === 'constant') x.constant = ''
    if (to === 'text box') x.textbox = ''
    if (to === 'ad hoc filters') x.filters = true
    if (to === 'text box' || to === 'ad hoc filters') for (const k of ['multi', 'all', 'allValue'] as const) put(x, k, undefined)
  })
  return <div class="fields variable">
    <Field label="Variable name" size={10} value={v.name} check={checkName} set={rename} />
    <Field label="Display name" size={10} placeholder={v.name} value={v.title} set={text('title')} />
    <Pick label="Type" value={source} of={sources} set={to => to !== '' && setSource(to)} />
    {source === 'query' && <Field label="Query" size={24} value={v.query} set={text('query')} />}
    {(source === 'query' || source === 'label values') && <Field label="Label" size={10} value={v.label} set={text('label')} />}
    {source === 'label values' && <Field label="Series selector" size={24} placeholder="All series" value={v.match} set={text('match')} />}
    {(source === 'query' || source === 'label values') && (v.regex ? <Field label="Regex" size={24} value={v.regex} set={text('regex')} />
      : <Field label="Regex (Grafana syntax)" size={24} placeholder="/(.*):9100/" value={v.grafanaRegex} set={text('grafanaRegex')} />)}
    {(source === 'query' || source === 'label values') && <Pick label="Sort" value={v.sort} none="ascending" of={['descending', 'query'] as const} set={to => change(x => put(x, 'sort', to || undefined))} />}
    {source === 'custom' && <Field label="Values" size={24} value={listText(v.values)} set={x => change(y => y.values = list(x))} />}
    {source === 'interval' && <Field label="Intervals" size={24} value={listText(v.intervals)} set={x => change(y => y.intervals = list(x))} />}
    {source === 'text box' && <Field label="Default value" value={v.textbox} set={x => change(y => y.textbox = x)} />}
    {source === 'constant' ? <Field label="Value" value={v.constant} set={x => change(y => y.constant = x)} /> : source !== 'text box' && source !== 'ad hoc filters' && <>
      <Check label="Multi-value" value={v.multi} set={on => change(x => put(x, 'multi', on || undefined))} />
      <Check label="Include All option" value={v.all} set={on => change(x => {
        put(x, 'all', on || undefined)
        if (!on) delete x.allValue
      })} />
      {v.all && <Field label="Custom all value" size={6} placeholder="Automatic" value={v.allValue} set={text('allValue')} />}
    </>}
    <button type="button" class="quiet" aria-label={`Remove variable ${v.name}`} onClick={remove}>×</button>
  </div>
}
