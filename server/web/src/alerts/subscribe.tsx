import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { duration, full, plural } from '../format'
import { usePolled } from '../polled'
import { parseQuantity, typedSeconds } from '../quantity'
import { number } from '../result'
import { InRuleView } from '../ruleview'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { useSettled } from '../settled'
import { Understood, UnderstoodDuration } from '../understood'
import { thresholdUnit, withThreshold } from './threshold'

export const comparisons: Record<string, { sign: string, words: string, holds: (v: number, threshold: number) => boolean }> = {
  gt: { sign: '>', words: 'is above', holds: (v, t) => v > t },
  ge: { sign: '>=', words: 'is at least', holds: (v, t) => v >= t },
  lt: { sign: '<', words: 'is below', holds: (v, t) => v < t },
  le: { sign: '<=', words: 'is at most', holds: (v, t) => v <= t },
  eq: { sign: '==', words: 'equals', holds: (v, t) => v === t },
  ne: { sign: '!=', words: 'does not equal', holds: (v, t) => v !== t },
}

/** The form that creates a subscription. It calls done with the new ID, or with "" if the user cancels. */
export function Subscribe({ done }: { done: (id: string) => void }): JSX.Element {
  const { server, scoped } = useSession()
  const [error, fail] = useState('')
  const [condition, setCondition] = useState({ query: '', comparison: 'gt', threshold: '', for: '' })
  const query = useSettled(condition.query)
  const unit = thresholdUnit(condition.query)
  const threshold = parseQuantity(condition.threshold, unit)
  // A subscription with a scope reads what its author does. Without one, it reads like a rule of the operator.
  const view = scoped ? '' : JSON.stringify({ kind: 'groups', draft: true, expr: withThreshold(query, '>', '0') })
  const first = useRef<HTMLInputElement>(null)
  useEffect(() => first.current?.focus(), [])

  const submit = (e: SubmitEvent): void => {
    e.preventDefault()
    const form = new FormData(e.currentTarget as HTMLFormElement)
    const text = (name: string): string => (form.get(name) as string | null)?.trim() ?? ''
    const given: Record<string, string> = {}
    for (const name of ['name', 'query', 'comparison', 'url', 'secret']) if (text(name) !== '') given[name] = text(name)
    const pending = text('for') === '' ? 0 : typedSeconds(text('for'))
    if (threshold.error !== undefined || pending === null) {
      fail(pending === null ? 'Enter a pending period such as 30s, 5m or 1h.' : `The threshold is invalid. ${threshold.error ?? ''}`)
      return
    }
    if (pending > 0) given.for = duration(pending)
    server.change('POST', 'alerts/subscribe', { ...given, threshold: threshold.value, notification_method: 'webhook' })
      .then(made => done((made as { id: string }).id), (x: unknown) => fail(errorMessage(x)))
  }
  const changed = (e: Event): void => {
    const { name, value } = e.target as HTMLInputElement
    setCondition(old => name in old ? { ...old, [name]: value } : old)
  }

  return <form class="subscribe" aria-label="New subscription" onSubmit={submit} onInput={changed} onChange={changed}>
    <label class="long">Query <input ref={first} name="query" required autocomplete="off" spellcheck={false} placeholder="For example, process_resident_memory_bytes" /></label>
    <label>Condition <select name="comparison">{Object.entries(comparisons).map(([name, { words }]) => <option key={name} value={name}>{words}</option>)}</select></label>
    <label>Threshold <input name="threshold" size={12} autocomplete="off" required /><Understood text={condition.threshold} unit={unit} /></label>
    <label>Pending period <input name="for" placeholder="e.g. 5m" size={7} autocomplete="off" /><UnderstoodDuration text={condition.for} /></label>
    <InRuleView value={view}><Preview query={query} comparison={condition.comparison} threshold={threshold.value} /></InRuleView>
    <label class="long">Webhook URL <input name="url" type="url" required placeholder="https://hooks.example.com/in" /></label>
    <label>Signing secret <input name="secret" type="password" minLength={16} maxLength={256} autocomplete="new-password" placeholder="Optional" /></label>
    <label>Name <input name="name" maxLength={128} placeholder="Optional" /></label>
    <p class="long"><button class="primary">Subscribe</button> <button type="button" class="quiet" onClick={() => done('')}>Cancel</button></p>
    {error !== '' && <p class="error long" role="alert">{error}</p>}
  </form>
}

/** Shows how many series currently meet the condition. */
function Preview({ query, comparison, threshold }: { query: string, comparison: string, threshold: number | undefined }): JSX.Element {
  const { data, error } = usePolled<{ resultType: 'scalar', result: [number, string] } | { resultType: 'vector', result: { value?: [number, string] }[] }>(query.trim() === '' ? '' : 'query', { query }, 0)
  if (error !== '') return <p class="error long" role="alert">{error}</p>
  if (query.trim() === '' || !data) return <p class="note long">Each series that the query returns is compared with the threshold separately.</p>
  const values = (data.resultType === 'scalar' ? [data.result[1]] : data.result.map(r => r.value?.[1] ?? 'NaN')).map(number)
  if (values.length === 0) return <p class="warning long">The query currently returns no series, so the subscription cannot fire. Check the metric name and the label values.</p>
  const holds = values.filter(v => threshold !== undefined && comparisons[comparison]?.holds(v, threshold)).length
  return <p class="note long">The query currently returns {plural(values.length, 'series', 'series')}{values.length === 1 && ` with the value ${full(values[0] ?? null)}`}{threshold !== undefined && `; ${holds === 0 ? 'none' : holds} would fire now`}.</p>
}
