import type { JSX } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { ActionButton, ActionError, ActionStatus, submitTo, useAction } from '../action'
import { Editor } from '../editor'
import { VariableNames } from '../editorprops'
import { PollStatus, useLoaded, usePolled } from '../polled'
import { parseQuantity, typedSeconds } from '../quantity'
import { InRuleView, ViewNote } from '../ruleview'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { useSettled } from '../settled'
import { Understood, UnderstoodDuration } from '../understood'
import { keepDraft, readDraft } from '../unsaved'
import { startBackfill } from './backfill'
import { completionSpan } from './completion'
import { CoverageNote } from './coverage'
import { historyText, isComplete } from './coveragetext'
import { CloseButton, useFormDraft } from './formdraft'
import { changeSLO, readSLO, type SLOConflict, type SLOName, type StoredSLO } from './saveslo'
import { BurnRate, eventCoverage, RemainingBudget, SLOProblems, SLOState, successRate, type Objective } from './slo'
import { afterSave, definitionOf, formOf, newSLO, previewOf, sloDraftKey, type Origin, type SLOForm, type TextField } from './slodraft'
import { WebhookFields } from './webhookfields'
import { withWebhook } from './webhookinput'

/** Called when the form closes, with the reason why the backfill did not start, if any. previewed means that a recomputation must be confirmed. */
type Done = (backfillError?: string, previewed?: boolean) => void

const variables = ['window']

/** Creates an SLO, or edits a stored one. */
export function SLOEditor({ of, done }: { of: Origin | null, done: Done }): JSX.Element {
  const session = useSession()
  const loaded = useLoaded(of && (async signal => ({ stored: await readSLO(session.server, of, signal) })), [], 0)
  const opened = useMemo(() => {
    if (!of) return formOf(null, newSLO)

    // The draft of a deleted SLO can still be saved.
    const draft = readDraft(sloDraftKey(session, of)) as SLOForm | null
    const stored = loaded.data && (loaded.data.stored ?? draft?.base)
    return stored && formOf(of, stored)
  }, [loaded.data])

  if (!opened) return loaded.data ? <p class="warning" role="alert">Someone else has deleted this SLO.</p> : <PollStatus on={loaded} />
  return <InRuleView value={JSON.stringify({ kind: 'slos', ...of?.owner, draft: true })}><Form opened={opened} done={done} /></InRuleView>
}

function Form({ opened, done }: { opened: SLOForm, done: Done }): JSX.Element {
  const session = useSession()
  const action = useAction()
  const [initial, setInitial] = useState(opened) // after a save, the saved SLO
  const form = useFormDraft(sloDraftKey(session, initial.origin), initial)
  const [conflict, setConflict] = useState<SLOConflict & { isDeletion: boolean } | null>(null)
  const element = useRef<HTMLFormElement>(null)
  useEffect(() => element.current?.querySelector<HTMLElement>('input:not([readonly])')?.focus(), [])

  const { value } = form
  const { origin } = initial
  const isNew = origin === null
  const initialQueries = useMemo(() => value, [value.kind]) // an editor reads its text only when it appears
  const target = parseQuantity(value.target, 'percent').value
  const settled = useSettled(previewOf(value))

  const set = (fields: Partial<SLOForm>): void => form.change(old => ({ ...old, ...fields }))
  const close: Done = (...outcome) => {
    form.discard()
    if (form.isOpen()) done(...outcome)
  }

  /** Starts the backfill that was requested, and returns why that has failed, or "". */
  const backfill = async (sent: SLOForm, { name, owner }: Origin, saved: StoredSLO): Promise<string> => {
    if (!sent.backfill) return ''
    const rules = { slo: name, team: owner.team, tenant: saved.tenant ?? '', labels: saved.definition.labels ?? {} }
    const mode = isNew ? {} : { recompute: true, dryRun: true }
    return startBackfill(session.server, rules, typedSeconds(sent.window) ?? 0, mode).then(() => '', errorMessage)
  }

  // replaced is the version that the user has seen, or null if it was deleted.
  const save = async (replaced: StoredSLO | null): Promise<void> => {
    const sent = form.latest()
    const definition = definitionOf(sent)
    if (typeof definition === 'string') throw new ActionError(definition)

    // The server keeps a webhook that is only omitted.
    const removesWebhook = replaced?.definition.webhook && !sent.storedWebhook
    const slo: SLOName = origin ?? { name: sent.name.trim(), owner: null }
    const result = await changeSLO(session.server, slo, replaced?.version ?? '0', withWebhook({ ...definition, ...removesWebhook && { webhook: {} } }, sent.webhook))
    setConflict('theirs' in result ? { ...result, isDeletion: false } : null)
    if ('theirs' in result) {
      if (sent.storedWebhook && !result.theirs?.definition.webhook) set({ storedWebhook: undefined })
      return
    }

    const saved = origin ?? { name: slo.name, owner: { team: session.team, tenant: result.tenant ?? '' } }
    const backfillError = await backfill(sent, saved, result)
    const edits = form.editsSince(sent)
    if (!edits) {
      close(backfillError, sent.backfill && !isNew && backfillError === '')
      return
    }

    form.discard()
    keepDraft(sloDraftKey(session, saved), afterSave(edits, sent, saved, result))
    setInitial(afterSave(sent, sent, saved, result))
    if (backfillError !== '') throw new ActionError(`The SLO was saved, but its backfill did not start: ${backfillError}`)
  }

  const remove = async (version: string): Promise<void> => {
    const result = origin && await changeSLO(session.server, origin, version)
    if (result && 'theirs' in result && result.theirs) setConflict({ ...result, isDeletion: true })
    else close()
  }
  const deletion = `Delete the SLO ${value.name}? Its alerts stop, and its recorded series are kept. This cannot be undone.`

  const field = (key: TextField) =>
    ({ name: key, value: value[key], autocomplete: 'off', spellcheck: false, onInput: (e: Event) => set({ [key]: (e.target as HTMLInputElement).value }) })
  const query = (key: 'good' | 'total' | 'error_ratio', label: string, example: string): JSX.Element => <div key={key} class="long field" data-field={key}>
    <span>{label} {isNew && <i>e.g. {example}</i>}</span>
    <Editor label={`for ${label.toLowerCase()}`} text={initialQueries[key]} error="" span={completionSpan} focus={false}
      edit={text => set({ [key]: text })} run={(_, typing) => typing || element.current?.requestSubmit()} />
  </div>

  return <form ref={element} class="slo-form" aria-label={isNew ? 'New SLO' : `Edit SLO ${value.name}`} onSubmit={submitTo(action, () => save(form.latest().base))}>
    <div class="subscribe">
      <h2 class="long">{isNew ? 'New SLO' : `Edit ${value.name}`}</h2>
      {form.isRestored && <p class="note long">Your unsaved draft was restored.</p>}
      <label class="long">Name <input {...field('name')} required readOnly={!isNew || action.running !== null} maxLength={200} /></label>
      <VariableNames value={variables}>{value.kind === 'ratio'
        ? query('error_ratio', 'Error ratio', 'sum(rate(failures_total[$window])) / sum(rate(payments_total[$window]))')
        : [query('good', 'Good events', 'http_requests_total{job="shop",code!~"5.."}'), query('total', 'All events', 'http_requests_total{job="shop"}')]}
      </VariableNames>
      <label>Target (%) <input {...field('target')} size={8} required />
        {target !== undefined && target > 0 && target < 1 ? <small class="understood warning" role="status">= {target} %, not {Number((100 * target).toPrecision(12))} %</small> : String(target) !== value.target && <Understood text={value.target} unit="percent" />}</label>
      <label>Window <input {...field('window')} size={5} required /><UnderstoodDuration text={value.window} /></label>
      <label class="grow">Labels <input {...field('labels')} size={12} placeholder="team=shop env=prod" /></label>
      <label>Defined by <select {...field('kind')}><option value="counters">two counters</option><option value="ratio">an error ratio</option></select></label>
      <div class="long" />
      <WebhookFields stored={value.storedWebhook} input={value.webhook} set={webhook => set({ webhook })} remove={() => set({ storedWebhook: undefined })} />
    </div>
    <div class="slo-preview" role="status">{settled === '' ? <p class="placeholder">Enter the events to preview the error budget.</p> : <Preview key={settled} draft={settled} />}</div>
    <div class="rule-actions">
      <label><input type="checkbox" checked={value.backfill} onChange={e => set({ backfill: e.currentTarget.checked })} /> {isNew ? `Backfill the last ${value.window}` : `Preview a recomputation of the last ${value.window}`}</label>
      {conflict && <div class="conflict" role="alert">
        <ConflictText conflict={conflict} outcome={conflict.isDeletion ? 'It was not deleted.' : 'Your draft is kept, but is not saved.'} />
        {conflict.isDeletion
          ? <ActionButton action={action} work={() => remove(conflict.theirs?.version ?? '0')} confirm={deletion} class="danger">Delete it anyway</ActionButton>
          : <ActionButton action={action} work={() => save(conflict.theirs)}>{conflict.theirs ? 'Replace it with my draft' : 'Create it again from my draft'}</ActionButton>}
      </div>}
      <ActionStatus of={action} />
      <p>
        <ActionButton action={action} class="primary">Save SLO</ActionButton> <CloseButton action={action} form={form} done={() => done()} />{' '}
        {!isNew && <ActionButton action={action} work={() => remove(form.latest().base.version)} confirm={deletion} class="danger">Delete SLO</ActionButton>}{' '}
        <span role="status">{initial !== opened && <>Saved {value.name}. {form.isChanged && <b class="warning">Your later changes are not saved yet.</b>}</>}</span>
      </p>
    </div>
  </form>
}

function ConflictText({ conflict: { theirs }, outcome }: { conflict: SLOConflict, outcome: string }): JSX.Element {
  const lines = Object.entries(theirs?.definition ?? {}).map(([name, value]) => `${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`)
  return <>
    <p class="warning">Someone else {theirs ? 'changed this SLO to the version below' : 'deleted this SLO, and any webhook that it had,'} after you began editing. {outcome}</p>
    {theirs && <pre>{lines.join('\n')}</pre>}
  </>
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
