import type { JSX } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { Editor } from '../editor'
import { VariableNames } from '../editorprops'
import { duration, seconds } from '../format'
import { PollStatus, usePolled } from '../polled'
import { parseQuantity, typedSeconds } from '../quantity'
import type { Labels } from '../result'
import { InRuleView, ViewNote } from '../ruleview'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { useSettled } from '../settled'
import { Understood, UnderstoodDuration } from '../understood'
import { startBackfill } from './backfill'
import { completionSpan } from './completion'
import { CoverageNote } from './coverage'
import { historyText, isComplete } from './coveragetext'
import { BurnRate, eventCoverage, RemainingBudget, SLOProblems, SLOState, successRate, type Objective } from './slo'
import { ownerParams, type Webhook } from './stored'
import { noWebhookInput, WebhookFields, webhookProblem, withWebhook } from './webhookfields'

/** The response of /api/v1/slo/{name}. */
interface StoredSLO {
  name: string
  version: string // "0" for a new SLO
  definition: { target: number, window?: string, good?: string, total?: string, error_ratio?: string, labels?: Labels, webhook?: Webhook }
}

/** Called when the form closes, with the reason why the backfill did not start, if any. previewed means that a recomputation must be confirmed. */
type Done = (backfillError?: string, previewed?: boolean) => void

const variables = ['window']

const pathOf = (name: string): string => `slo/${encodeURIComponent(name)}`

/** Creates an SLO, or edits a stored one. */
export function SLOEditor({ of, done }: { of: Objective | null, done: Done }): JSX.Element {
  const owner = of?.stored ? ownerParams(of.stored) : {}
  const polled = usePolled<StoredSLO>(of ? pathOf(of.name) : '', owner, 0)
  const stored = of ? polled.data : { name: '', version: '0', definition: { target: 99.9 } }
  const view = JSON.stringify({ kind: 'slos', ...of?.stored, draft: true })
  return stored ? <InRuleView value={view}><Form stored={stored} params={{ ...owner, version: stored.version }} done={done} /></InRuleView> : <PollStatus on={polled} />
}

function Form({ stored: { name, version, definition: d }, params, done }: { stored: StoredSLO, params: Record<string, string>, done: Done }): JSX.Element {
  const { server, team } = useSession()
  const isNew = version === '0'
  const initialLabels = Object.entries(d.labels ?? {}).map(pair => pair.join('=')).join(', ')
  const [form, set] = useState({
    name, target: String(d.target), window: d.window ?? '30d', kind: d.error_ratio ? 'ratio' : 'counters', good: d.good ?? '', total: d.total ?? '', error_ratio: d.error_ratio ?? '',
    labels: initialLabels,
  })
  const initialQueries = useMemo(() => form, [form.kind]) // an editor reads its text only when it appears
  const [backfill, setBackfill] = useState(isNew)
  const [storedWebhook, setStoredWebhook] = useState(d.webhook)
  const [webhook, setWebhook] = useState(noWebhookInput)
  const [error, fail] = useState('')
  const [busy, setBusy] = useState(false) // a second change would conflict with the one in flight
  const element = useRef<HTMLFormElement>(null)
  useEffect(() => element.current?.querySelector<HTMLElement>('input:not([readonly])')?.focus(), [])
  const field = (key: keyof typeof form): { name: string, value: string, autocomplete: string, spellcheck: boolean, onInput: (e: Event) => void } =>
    ({ name: key, value: form[key], autocomplete: 'off', spellcheck: false, onInput: e => set(old => ({ ...old, [key]: (e.target as HTMLInputElement).value })) })
  const events: Record<string, string> = form.kind === 'ratio' ? { error_ratio: form.error_ratio } : { good: form.good, total: form.total }
  const target = parseQuantity(form.target, 'percent').value
  const window = typedSeconds(form.window)
  const draft = { ...events, target, window: window === seconds(form.window) ? form.window.trim() : duration(window ?? 0) }
  const settled = useSettled(Object.values(draft).includes('') || target === undefined || window === null ? '' : JSON.stringify(draft))
  const slo = form.name.trim(), path = `${pathOf(slo)}?${new URLSearchParams(params).toString()}`
  const run = (change: Promise<void>): void => {
    setBusy(true)
    change.catch((e: unknown) => fail(errorMessage(e))).finally(() => setBusy(false))
  }

  const submit = (e: SubmitEvent): void => {
    e.preventDefault()
    if (busy) return
    if (Object.values(events).some(text => text.trim() === '')) {
      fail(form.kind === 'ratio' ? 'Enter the error ratio.' : 'Enter the good events and all events.')
      return
    }
    if (target === undefined || window === null) {
      fail(window === null ? 'Enter a window such as 30d.' : 'Enter a target such as 99.9%.')
      return
    }
    const pairs = form.labels.split(/,(?=\s*\w+\s*=)/).filter(text => text.trim() !== '').map(text => /^\s*(\w+)\s*=\s*"?(.*?)"?\s*$/.exec(text))
    const keepsLabels = form.labels === initialLabels // their values can contain commas and quotes
    if (pairs.includes(null) && !keepsLabels) {
      fail('Enter labels as name=value, separated by commas.')
      return
    }
    if (slo.split('/').some(part => ['', '.', '..'].includes(part))) { // browsers and proxies would normalize the path
      fail('Enter a name that does not start or end with a slash, and has more than dots between slashes.')
      return
    }
    if (webhookProblem(webhook) !== '') {
      fail(webhookProblem(webhook))
      return
    }
    const labels = keepsLabels ? d.labels ?? {} : Object.fromEntries(pairs.map(pair => [pair?.[1] ?? '', pair?.[2] ?? '']))
    const start = ({ tenant = '' }: { tenant?: string }): Promise<unknown> =>
      startBackfill(server, { slo, team: params.team ?? team, tenant, labels }, window, isNew ? {} : { recompute: true, dryRun: true })
    run(server.change('PUT', path, withWebhook({ ...draft, labels, ...d.webhook && !storedWebhook && { webhook: {} } }, webhook))
      .then(saved => backfill ? start(saved as { tenant?: string }).then(() => done('', !isNew), (x: unknown) => done(errorMessage(x))) : done()))
  }

  const query = (key: 'good' | 'total' | 'error_ratio', label: string, example: string): JSX.Element => <div key={key} class="long field" data-field={key}>
    <span>{label} {isNew && <i>e.g. {example}</i>}</span>
    <Editor label={`for ${label.toLowerCase()}`} text={initialQueries[key]} error="" span={completionSpan} focus={false}
      edit={text => set(old => ({ ...old, [key]: text }))} run={(_, typing) => typing || element.current?.requestSubmit()} />
  </div>

  return <form ref={element} class="slo-form" aria-label={isNew ? 'New SLO' : `Edit SLO ${name}`} onSubmit={submit}>
    <div class="subscribe">
      <h2 class="long">{isNew ? 'New SLO' : `Edit ${name}`}</h2>
      <label class="long">Name <input {...field('name')} required readOnly={!isNew} maxLength={200} /></label>
      <VariableNames value={variables}>{form.kind === 'ratio'
        ? query('error_ratio', 'Error ratio', 'sum(rate(failures_total[$window])) / sum(rate(payments_total[$window]))')
        : [query('good', 'Good events', 'http_requests_total{job="shop",code!~"5.."}'), query('total', 'All events', 'http_requests_total{job="shop"}')]}
      </VariableNames>
      <label>Target (%) <input {...field('target')} size={8} required />
        {target !== undefined && target > 0 && target < 1 ? <small class="understood warning" role="status">= {target} %, not {Number((100 * target).toPrecision(12))} %</small> : String(target) !== form.target && <Understood text={form.target} unit="percent" />}</label>
      <label>Window <input {...field('window')} size={5} required /><UnderstoodDuration text={form.window} /></label>
      <label class="grow">Labels <input {...field('labels')} size={12} placeholder="team=shop" /></label>
      <label>Defined by <select {...field('kind')}><option value="counters">two counters</option><option value="ratio">an error ratio</option></select></label>
      <div class="long" />
      <WebhookFields stored={storedWebhook} input={webhook} set={setWebhook} remove={() => setStoredWebhook(undefined)} />
    </div>
    <div class="slo-preview" role="status">{settled === '' ? <p class="placeholder">Enter the events to preview the error budget.</p> : <Preview key={settled} draft={settled} />}</div>
    <div class="rule-actions">
      <label><input type="checkbox" checked={backfill} onChange={e => setBackfill(e.currentTarget.checked)} /> {isNew ? `Backfill the last ${form.window}` : `Preview a recomputation of the last ${form.window}`}</label>
      {error !== '' && <p class="error" role="alert">{error}</p>}
      <p>
        <button class="primary" disabled={busy}>Save SLO</button> <button type="button" class="quiet" onClick={() => done()}>Cancel</button>{' '}
        {!isNew && <button type="button" class="danger" disabled={busy} onClick={() => run(server.change('DELETE', path).then(() => done()))}>Delete SLO</button>}
      </p>
      {!isNew && <p class="note">Deleting stops its alerts and keeps its recorded series.</p>}
    </div>
  </form>
}

/** Shows the status that an SLO would have. draft is its definition in JSON. */
function Preview({ draft }: { draft: string }): JSX.Element {
  const polled = usePolled<Objective>('slo_preview', { definition: draft }, 0)
  const o = polled.data
  if (!o) return polled.error === '' ? <p class="placeholder">Computing the error budget…</p> : <PollStatus on={polled} />
  const events = eventCoverage(o)
  // SLOProblems already flags the selectors that match nothing, and does so after three days.
  const matched = o.coverage && { ...o.coverage, selectors: o.coverage.selectors.filter(s => s.history_seconds > 0) }
  return <>
    <p class="verdict"><SLOState of={o} /> {o.ratio !== null && <>Over {historyText(events)}, {successRate(o)} of events were good.</>}</p>
    {o.ratio !== null && <dl class="slo-figures">
      <div><dt>Error budget remaining{!isComplete(events) && ` if that continued for ${o.window}`}</dt><dd><RemainingBudget of={o} /></dd></div>
      <div><dt>Burn rate (1h)</dt><dd><BurnRate of={o} window="1h" /></dd></div>
    </dl>}
    {matched && <CoverageNote of={matched} />}
    {(o.state === 'page' || o.state === 'ticket') && <p class="note warning">Saving this SLO fires an alert with the severity {o.state}.</p>}
    <SLOProblems of={o} />
    <ViewNote />
  </>
}
