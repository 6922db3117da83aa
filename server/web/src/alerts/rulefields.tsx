import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { Editor } from '../editor'
import { completionSpan } from './completion'
import { signOf, type Draft } from './draft'
import { PairFields } from './pairs'
import { nameOf, type StoredRule } from './stored'
import { comparisons } from './subscribe'

/** Applies a change to the current draft. */
export type Change = (change: (draft: Draft) => Draft) => void

/** The fields of a rule. The query editor reads the draft only once, so a draft with another query requires a new key. */
export function RuleFields({ draft, change, focus }: { draft: Draft, change: Change, focus: boolean }): JSX.Element {
  const [initialQuery] = useState(draft.rule.expr)
  const isAlert = draft.rule.alert !== undefined
  const sign = signOf(draft)
  const [startsAtThreshold] = useState(sign !== '' && initialQuery !== '')
  const threshold = useRef<HTMLInputElement>(null)
  useEffect(() => {
    if (focus && startsAtThreshold) threshold.current?.focus()
  }, [])
  const set = (fields: Partial<Draft>): void => change(d => ({ ...d, ...fields }))
  const setRule = (fields: Partial<StoredRule>): void => change(d => ({ ...d, rule: { ...d.rule, ...fields } }))
  return <>
    <div class="long field">
      <span>Query</span>
      <Editor label="of the rule" text={initialQuery} error="" span={completionSpan} focus={focus && !startsAtThreshold} edit={expr => setRule({ expr })} run={() => undefined} />
    </div>
    {isAlert && <>
      <label class="grow">Fire when the query <select name="sign" value={sign} onChange={e => set({ sign: e.currentTarget.value })}>
        {Object.values(comparisons).map(c => <option key={c.sign} value={c.sign}>{c.words}</option>)}
        <option value="">returns any series</option>
      </select></label>
      {sign !== '' && <label>Threshold <input name="threshold" ref={threshold} type="number" step="any" value={draft.threshold} onInput={e => set({ threshold: e.currentTarget.value })} /></label>}
      <label>Pending period <input name="pending" size={6} autocomplete="off" value={draft.rule.for ?? ''} onInput={e => setRule({ for: e.currentTarget.value })} /></label>
    </>}
    <label class="long">{isAlert ? 'Alert name' : 'Metric name'} <input name="name" required autocomplete="off" value={nameOf(draft.rule)}
      onInput={e => setRule(isAlert ? { alert: e.currentTarget.value } : { record: e.currentTarget.value })} /></label>
    <PairFields what="Label" pairs={draft.labels} set={labels => set({ labels })} />
    {isAlert && <PairFields what="Annotation" pairs={draft.annotations} set={annotations => set({ annotations })} />}
  </>
}
