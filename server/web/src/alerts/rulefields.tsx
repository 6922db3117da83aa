import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { Editor } from '../editor'
import { Understood, UnderstoodDuration } from '../understood'
import { completionSpan } from './completion'
import { signOf, withSign, type Draft } from './draft'
import { PairFields } from './pairs'
import { nameOf, type StoredRule } from './stored'
import { comparisons } from './subscribe'
import { comparisonOf, thresholdUnit } from './threshold'

/** Applies a change to the current draft. */
export type Change = (change: (draft: Draft) => Draft) => void

/** The fields of a rule. The query editor reads the draft only once, so a change of the query requires replace, which renews the key. */
export function RuleFields({ draft, change, replace, focus }: { draft: Draft, change: Change, replace: Change, focus: boolean }): JSX.Element {
  const [initialQuery] = useState(draft.rule.expr)
  const isAlert = draft.rule.alert !== undefined
  const sign = signOf(draft)
  const [startsAtThreshold] = useState(sign !== '' && initialQuery !== '' && (draft.base === null || draft.sign !== null))
  const threshold = useRef<HTMLInputElement>(null)
  useEffect(() => {
    if (focus && startsAtThreshold) threshold.current?.focus()
  }, [])
  const set = (fields: Partial<Draft>): void => change(d => ({ ...d, ...fields }))
  const setRule = (fields: Partial<StoredRule>): void => change(d => ({ ...d, rule: { ...d.rule, ...fields } }))
  const chooseSign = (chosen: string): void => (comparisonOf(draft.rule.expr) ? replace : change)(d => withSign(d, chosen))
  return <>
    <div class="long field">
      <span>Query</span>
      <Editor label="of the rule" text={initialQuery} error="" span={completionSpan} focus={focus && !startsAtThreshold} edit={expr => setRule({ expr })} run={() => undefined} />
    </div>
    {isAlert && <>
      <label class="grow">Fire when the query <select name="sign" value={sign} onChange={e => chooseSign(e.currentTarget.value)}>
        {Object.values(comparisons).map(c => <option key={c.sign} value={c.sign}>{c.words}</option>)}
        <option value="">returns any series</option>
      </select></label>
      {sign !== '' && <label>Threshold <input name="threshold" ref={threshold} size={12} autocomplete="off" value={draft.threshold} onInput={e => set({ threshold: e.currentTarget.value })} />
        <Understood text={draft.threshold} unit={thresholdUnit(draft.rule.expr)} /></label>}
      <label>Pending period <input name="pending" size={6} autocomplete="off" value={draft.rule.for ?? ''} onInput={e => setRule({ for: e.currentTarget.value })} />
        <UnderstoodDuration text={draft.rule.for ?? ''} /></label>
    </>}
    <label class="long">{isAlert ? 'Alert name' : 'Metric name'} <input name="name" required autocomplete="off" value={nameOf(draft.rule)}
      onInput={e => setRule(isAlert ? { alert: e.currentTarget.value } : { record: e.currentTarget.value })} /></label>
    <PairFields what="Label" pairs={draft.labels} set={labels => set({ labels })} />
    {isAlert && <PairFields what="Annotation" pairs={draft.annotations} set={annotations => set({ annotations })} />}
  </>
}
