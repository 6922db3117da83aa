import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { ActionButton, ActionError, ActionStatus, submitTo, useAction } from '../action'
import { duration, full, plural } from '../format'
import { usePolled } from '../polled'
import { parseQuantity, typedSeconds } from '../quantity'
import { number } from '../result'
import { InRuleView } from '../ruleview'
import { useSession, type Session } from '../session'
import { useSettled } from '../settled'
import { Understood, UnderstoodDuration } from '../understood'
import { CloseButton, draftPrefix, useFormDraft } from './formdraft'
import { thresholdUnit, withThreshold } from './threshold'
import { LostFields, SecretField } from './webhookfields'
import { noWebhookInput, webhookProblem, withInput, type WebhookInput } from './webhookinput'

export const comparisons: Record<string, { sign: string, words: string, holds: (v: number, threshold: number) => boolean }> = {
  gt: { sign: '>', words: 'is above', holds: (v, t) => v > t },
  ge: { sign: '>=', words: 'is at least', holds: (v, t) => v >= t },
  lt: { sign: '<', words: 'is below', holds: (v, t) => v < t },
  le: { sign: '<=', words: 'is at most', holds: (v, t) => v <= t },
  eq: { sign: '==', words: 'equals', holds: (v, t) => v === t },
  ne: { sign: '!=', words: 'does not equal', holds: (v, t) => v !== t },
}

const emptyForm = {
  query: '', comparison: 'gt', threshold: '', for: '', name: '', webhook: noWebhookInput,
  earlierIds: null as string[] | null, // the subscriptions before a request for these contents, whose outcome is unknown
}

export const subscriptionDraftKey = (session: Session): string => draftPrefix(session, 'subscription')

interface Listed { id: string, name: string, query?: string, comparison: string, threshold: number }

/** The form that creates a subscription. It calls done with the new ID, or with "" if the user cancels. */
export function Subscribe({ done }: { done: (id: string) => void }): JSX.Element {
  const session = useSession()
  const { server, scoped } = session
  const action = useAction()
  const form = useFormDraft(subscriptionDraftKey(session), emptyForm)
  const { value } = form
  const query = useSettled(value.query)
  const unit = thresholdUnit(value.query)
  const threshold = parseQuantity(value.threshold, unit)
  // A subscription with a scope reads what its author does. Without one, it reads like a rule of the operator.
  const view = scoped ? '' : JSON.stringify({ kind: 'groups', draft: true, expr: withThreshold(query, '>', '0') })
  const first = useRef<HTMLInputElement>(null)
  useEffect(() => first.current?.focus(), [])

  const subscribe = async (): Promise<void> => {
    const { comparison, webhook, earlierIds } = value
    const pending = value.for.trim() === '' ? 0 : typedSeconds(value.for)
    if (pending === null) throw new ActionError('Enter a pending period such as 30s, 5m or 1h.')
    if (threshold.error !== undefined) throw new ActionError(`The threshold is invalid. ${threshold.error}`)
    if (webhookProblem(webhook) !== '') throw new ActionError(webhookProblem(webhook))

    const request = {
      name: value.name.trim(), query: value.query.trim(), comparison, threshold: threshold.value, ...pending > 0 && { for: duration(pending) },
      notification_method: 'webhook', url: webhook.url.trim(), secret: webhook.secret,
    }

    // An earlier attempt may have succeeded, even though its response was lost.
    const { subscriptions } = await server.ask('alerts/subscribe') as { subscriptions: Listed[] }
    const isRequested = (s: Listed): boolean => s.query === request.query && s.comparison === comparison && s.threshold === request.threshold && ['', s.name].includes(request.name)
    const created = earlierIds && subscriptions.find(s => isRequested(s) && !earlierIds.includes(s.id))
    form.change(old => ({ ...old, earlierIds: subscriptions.map(s => s.id) }))

    const { id } = created ?? await server.change('POST', 'alerts/subscribe', request) as { id: string }
    form.discard()
    if (form.isOpen()) done(id)
  }

  // A subscription cannot be edited, so a change during the request could not be applied.
  const readOnly = action.running !== null
  const set = (fields: Partial<typeof emptyForm>): void => form.change(old => ({ ...old, ...fields, earlierIds: null }))
  const setWebhook = (webhook: WebhookInput): void => set({ webhook })
  const field = (name: 'query' | 'threshold' | 'for' | 'name') =>
    ({ name, value: value[name], readOnly, autocomplete: 'off', onInput: (e: Event) => set({ [name]: (e.target as HTMLInputElement).value }) })

  return <form class="subscribe" aria-label="New subscription" onSubmit={submitTo(action, subscribe)}>
    <label class="long">Query <input {...field('query')} ref={first} required spellcheck={false} placeholder="For example, process_resident_memory_bytes" /></label>
    <label>Condition <select name="comparison" value={value.comparison} disabled={readOnly} onChange={e => set({ comparison: e.currentTarget.value })}>
      {Object.entries(comparisons).map(([name, { words }]) => <option key={name} value={name}>{words}</option>)}
    </select></label>
    <label>Threshold <input {...field('threshold')} size={12} required /><Understood text={value.threshold} unit={unit} /></label>
    <label>Pending period <input {...field('for')} placeholder="e.g. 5m" size={7} /><UnderstoodDuration text={value.for} /></label>
    <InRuleView value={view}><Preview query={query} comparison={value.comparison} threshold={threshold.value} /></InRuleView>
    <label class="long">Webhook URL <input name="url" type="url" required readOnly={readOnly} autocomplete="off" placeholder="https://hooks.example.com/in" value={value.webhook.url}
      onInput={e => setWebhook(withInput(value.webhook, { url: e.currentTarget.value }))} /></label>
    <SecretField input={value.webhook} set={setWebhook} readOnly={readOnly} />
    <label>Name <input {...field('name')} maxLength={128} placeholder="Optional" /></label>
    <LostFields input={value.webhook} set={setWebhook} />
    <p class="long"><ActionButton action={action} class="primary">Subscribe</ActionButton> <CloseButton action={action} form={form} done={() => done('')} /></p>
    <ActionStatus of={action} />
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
