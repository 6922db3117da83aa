import type { JSX } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { base } from '../address'
import { serverNow } from '../clock'
import { duration, plural, seconds, time } from '../format'
import { manualLink } from '../manual'
import { Marks } from '../parts'
import { PollStatus, usePolled } from '../polled'
import { keyOf } from '../result'
import { errorMessage, ServerError } from '../server'
import { useSession } from '../session'
import { useSettled } from '../settled'
import { hasCondition, ruleFile, withThreshold } from './draft'
import { Strip, type Matrix } from './history'
import { simulate } from './periods'
import { own } from './rules'
import { saveGroup } from './stored'
import { comparisons } from './subscribe'

export interface RuleFormProps { queries: string[], done: () => void }

const week = 7 * 86400
const interval = 60 // seconds; a week of evaluations is within the limit of 11,000 steps per query
const maxSeries = 100
const maxRows = 10

/** Builds an alerting rule from a query, and previews when it would have fired. */
export function RuleForm({ queries, done }: RuleFormProps): JSX.Element {
  const [form, set] = useState({ query: '0', sign: hasCondition(queries[0] ?? '') ? '' : '>', threshold: '', pending: '5m', name: '', severity: 'warning', summary: '' })
  const first = useRef<HTMLInputElement>(null)
  useEffect(() => first.current?.focus(), [])
  const field = (name: keyof typeof form): { name: string, value: string, onInput: (e: Event) => void } =>
    ({ name, value: form[name], onInput: e => set({ ...form, [name]: (e.target as HTMLInputElement).value }) })
  const query = queries[Number(form.query)] ?? queries[0] ?? ''
  const pending = form.pending.trim() === '' ? 0 : seconds(form.pending)
  const expr = form.sign === '' ? query.trim() : form.threshold === '' ? '' : withThreshold(query, form.sign, form.threshold)
  const settled = useSettled(expr)
  const session = useSession()
  const [state, setState] = useState({ sending: false, saved: '', error: '' })
  const save = (e: Event): void => {
    e.preventDefault()
    if (!session.mayStore || expr === '' || pending === null) return
    const [name, severity, summary] = [form.name.trim(), form.severity.trim(), form.summary.trim()]
    const rule = { alert: name, expr, ...pending > 0 && { for: duration(pending) }, ...severity !== '' && { labels: { severity } }, ...summary !== '' && { annotations: { summary } } }
    setState({ sending: true, saved: '', error: '' })
    saveGroup(session.server, { namespace: 'alerts', team: session.team, version: '0', group: { name, rules: [rule] } })
      .then(() => setState({ sending: false, saved: name, error: '' }), (x: unknown) => setState({ sending: false, saved: '',
        error: x instanceof ServerError && x.message.includes('changed by someone else') ? `An alert named ${name} already exists. Enter another name.` : errorMessage(x) }))
  }
  return <form class="subscribe rule-form" aria-label="Create alert from this query" onSubmit={save}>
    {queries.length > 1 && <label class="long">Query <select {...field('query')}>{queries.map((q, i) => <option key={i} value={String(i)}>{q}</option>)}</select></label>}
    <label>Fire when the query <select {...field('sign')}>
      {Object.values(comparisons).map(c => <option key={c.sign} value={c.sign}>{c.words}</option>)}
      <option value="">returns any series</option>
    </select></label>
    {form.sign !== '' && <label>Threshold <input {...field('threshold')} ref={first} type="number" step="any" /></label>}
    <label>Pending period <input {...field('pending')} size={6} autocomplete="off" /></label>
    <label>Alert name <input {...field('name')} required placeholder="NewAlert" autocomplete="off" /></label>
    <label>Severity <input {...field('severity')} size={8} /></label>
    <label class="long">Summary <input {...field('summary')} placeholder="Optional, such as: {{ $labels.instance }} is overloaded" autocomplete="off" /></label>
    {pending === null ? <p class="error long" role="alert">Enter a pending period such as 30s, 5m or 1h.</p>
      : expr === '' ? <p class="note long">Enter a threshold to see when the alert would have fired.</p>
        : <>
            {settled !== '' && <Backtest key={settled} expr={settled} pending={pending} />}
            <RuleFile text={ruleFile({ name: form.name.trim() || 'NewAlert', expr, pending, severity: form.severity.trim(), summary: form.summary.trim() })} />
          </>}
    <p class="long">{session.mayStore && <button disabled={expr === '' || pending === null || state.sending}>Save alert</button>} <button type="button" onClick={done}>Close</button>{' '}
      {!session.mayStore && <span class="note">Saving an alert requires {session.storingRequires}.</span>}
      {state.saved !== '' && <span role="status">Saved {state.saved}. <a href={`${base}alerts?show=rules&search=${encodeURIComponent(state.saved)}`}>View rule</a></span>}</p>
    {state.error !== '' && <p class="error long" role="alert">{state.error}</p>}
  </form>
}

export function Backtest({ expr, pending }: { expr: string, pending: number }): JSX.Element {
  const end = useMemo(() => Math.floor(serverNow() / interval) * interval, [])
  const start = end - week
  const polled = usePolled<Matrix>('query_range', { query: expr, start: String(start), end: String(end), step: String(interval), limit: String(maxSeries + 1) }, 0)
  const fired = useMemo(() => (polled.data?.result ?? []).slice(0, maxSeries)
    .map(r => ({ labels: own(r.metric), list: simulate(r.values, interval, pending) }))
    .filter(r => r.list.length > 0).sort((a, b) => b.list.length - a.list.length), [polled.data, pending])
  const count = fired.reduce((sum, r) => sum + r.list.length, 0)
  const truncated = (polled.data?.result.length ?? 0) > maxSeries
  return <div class="long backtest" role="status">
    <PollStatus on={polled} />
    {!polled.data && polled.error === '' && <p class="note">Evaluating the last 7 days…</p>}
    {polled.data && <p>
      <b>{count === 0 ? 'Would not have fired' : `Would have fired ${count === 1 ? 'once' : plural(count, 'time')}`} in the last 7 days{count > 0 && `, for ${plural(fired.length, 'series', 'series')}`}.</b>
      {truncated && ` Only the first ${maxSeries} matching series were checked, so it may fire more often.`}
      {count === 0 && polled.data.result.length > 0 && ' The condition was met, but never for the whole pending period.'}
    </p>}
    {fired.length > 0 && <table>
      <thead><tr><th scope="col">Series</th><th scope="col" class="number">Alerts</th><th scope="col" class="number">Most recent</th><th scope="col" class="wide">Last 7 days</th></tr></thead>
      <tbody>{fired.slice(0, maxRows).map(({ labels, list }) => <tr key={keyOf(labels)}>
        <th scope="row">{Object.keys(labels).length === 0 ? 'No labels' : <Marks labels={labels} names={Object.keys(labels)} />}</th>
        <td>{list.length}</td>
        <td>{list.slice(-1).map(p => `${time(p.from)} ${p.to > end ? 'until now' : `for ${duration(p.to - p.from)}`}`)}</td>
        <td class="wide"><Strip history={{ start, end }} list={list} /></td>
      </tr>)}</tbody>
    </table>}
    {fired.length > maxRows && <p class="note">Showing the {maxRows} series with the most alerts.</p>}
  </div>
}

function RuleFile({ text }: { text: string }): JSX.Element {
  const code = useRef<HTMLPreElement>(null)
  const [copied, setCopied] = useState('')
  const copy = (): void => {
    if (code.current) getSelection()?.selectAllChildren(code.current)
    // The clipboard is unavailable without HTTPS. The selection can then be copied by keyboard.
    if (isSecureContext) navigator.clipboard.writeText(text).then(() => setCopied(text), () => undefined)
  }
  return <div class="long">
    <pre ref={code}>{text}</pre>
    <button type="button" onClick={copy}>{copied === text ? 'Copied' : isSecureContext ? 'Copy YAML' : 'Select YAML'}</button>{' '}
    <span class="note">To manage the rule as a file instead, put it in a file that the <code>rule-files</code> setting matches, and reload the server. <a href={base + manualLink('rules')}>Learn more</a></span>
  </div>
}
