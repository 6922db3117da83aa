import { Fragment, type JSX } from 'preact'
import { Prose } from '../parts'
import type { Labels } from '../result'
import type { Pairs } from './draft'

/** Lists labels or annotations. URLs in their values are links. */
export const PairList = ({ of }: { of: Labels }): JSX.Element =>
  <dl class="pairs">{Object.entries(of).map(([name, value]) => <Fragment key={name}><dt>{name}</dt><dd><Prose text={value} /></dd></Fragment>)}</dl>

/** Shows the labels of an alert or an SLO, without the name of the alert. */
export const LabelList = ({ of }: { of: Labels }): JSX.Element =>
  <p class="label-list">{Object.entries(of).map(([name, value]) => name !== 'alertname' && <span key={name}><i>{name}=</i>{value}</span>)}</p>

const examples: Record<string, string> = { summary: '{{ $labels.instance }} is overloaded', runbook_url: 'https://wiki/load' }

/** Fields for names and values, with an empty pair at the end. */
export function PairFields({ what, pairs, set }: { what: string, pairs: Pairs, set: (pairs: Pairs) => void }): JSX.Element {
  const all: Pairs = pairs.at(-1)?.join('') === '' ? pairs : [...pairs, ['', '']]
  const change = (i: number, pair: [string, string]): void => set(all.map((p, j) => j === i ? pair : p))
  return <>{all.map(([name, value], i) => <div key={i} class="long pair">
    {i === 0 && <span>{what}s</span>}
    <input aria-label={`${what} name`} placeholder={`New ${what.toLowerCase()}`} autocapitalize="off" value={name} onInput={e => change(i, [e.currentTarget.value, value])} />
    <textarea aria-label={`${what} value`} placeholder={Object.hasOwn(examples, name) ? `e.g. ${examples[name] ?? ''}` : 'Value'} rows={Math.min(value.split('\n').length, 6)}
      value={value} onInput={e => change(i, [name, e.currentTarget.value])} />
  </div>)}</>
}
