import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { ActionButton, ActionStatus, useAction, type Action } from '../action'
import { exactProps } from '../copy'
import { restoreFocus } from '../focus'
import { exact, full, plural } from '../format'
import { labelFilter } from '../labelfilter'
import { PollStatus, usePolled } from '../polled'
import { number, type Labels } from '../result'
import { Rows } from '../rows'
import { useSession } from '../session'
import { matcher } from '../matchers'
import { readDraft } from '../unsaved'
import { comparisons, Subscribe, subscriptionDraftKey } from './subscribe'
import { Expression, Marks, Since, State } from '../parts'
import type { Show, View } from './state'

/** A subscription as /api/v1/alerts/subscribe tells it. */
interface Subscription {
  id: string
  name: string
  metric?: string
  query?: string
  labels?: Labels
  threshold: number
  comparison: string
  for: string
  interval: string
  target: string
  signed: boolean
  created: string
  createdBy?: string
  team?: string
  state: 'inactive' | 'pending' | 'firing' | 'unknown'
  alerts: { state: string, labels: Labels, value: string, activeAt: string }[]
  queuedMessages: number
  deliveryError?: string
  droppedMessages: number
  lastError?: string
}

/** Whether the target of some subscriptions takes what it is told. */
interface Circuit { subscriptions: string[], state: string, consecutiveFailures: number, lastError?: string }

/** The expression whose values are compared. */
function expression({ query, metric, labels = {} }: Subscription): string {
  if (query) return query
  const own = Object.entries(labels).map(([n, v]) => matcher(n, '=', v)).join(',')
  return own === '' ? metric ?? '' : `${metric ?? ''}{${own}}`
}

/** Lists the alert subscriptions, each of which notifies a webhook. */
export function Subscriptions({ view, show }: { view: View, show: Show }): JSX.Element {
  const session = useSession()
  const polled = usePolled<{ subscriptions: Subscription[] }>('alerts/subscribe')
  const circuits = usePolled<{ circuits: Circuit[] | null }>('health/circuits').data?.circuits ?? []
  const [creating, setCreating] = useState(() => readDraft(subscriptionDraftKey(session)) !== null)
  const action = useAction(polled)
  const list = polled.data?.subscriptions ?? []
  const lastError = (s: Subscription): string => s.lastError ?? s.deliveryError ?? circuits.find(c => c.consecutiveFailures > 0 && c.subscriptions.includes(s.id))?.lastError ?? ''
  const matches = labelFilter(view.search)
  const stateMatches = (s: Subscription): boolean => view.state === '' || view.state === s.state || view.state === 'failing' && lastError(s) !== ''
  const shown = list.filter(s => stateMatches(s) && matches(s.labels ?? {}, s.name, expression(s), s.team ?? ''))

  const draw = (s: Subscription, open: boolean): JSX.Element => <button class="row rule" aria-expanded={open} onClick={() => show({ open: open ? '' : s.id })}>
    <State is={s.state} />
    <span class="name"><b>{s.name}</b> {lastError(s) ? <span class="error">{lastError(s)}</span> : <code>{expression(s)} {comparisons[s.comparison]?.sign} {exact(s.threshold)}</code>}</span>
    <span class="value">{s.target}</span>
  </button>

  return <>
    <h2>Subscriptions</h2>
    <PollStatus on={polled} />
    {list.length > 0 && shown.length === 0 && <p class="note">No subscriptions match the filter.</p>}
    {polled.data && list.length === 0 && !creating && <p>No subscriptions yet. A subscription notifies a webhook when a query result crosses a threshold. It does not require rule files or an Alertmanager.</p>}
    {session.mayStore
      ? creating
        ? <Subscribe done={id => {
            restoreFocus('.new-subscription')
            setCreating(false)
            polled.again()
            if (id !== '') show({ open: id })
          }} />
        : <p><button class="new-subscription" onClick={() => setCreating(true)}>New subscription</button></p>
      : <p class="note">Creating and deleting subscriptions requires {session.storingRequires}.</p>}
    <ActionStatus of={action} />
    <Rows label="Subscriptions" rows={shown} keyOf={s => s.id} draw={draw} open={view.open}
      details={s => <Details of={s} lastError={lastError(s)} action={action} />} />
  </>
}

const maxListedAlerts = 500

function Details({ of: s, lastError, action }: { of: Subscription, lastError: string, action: Action }): JSX.Element {
  const session = useSession()
  const remove = async (): Promise<void> => {
    restoreFocus('.new-subscription')
    await session.server.change('DELETE', `alerts/subscribe/${s.id}`)
  }
  const discarded = s.queuedMessages > 0 ? ` and discards ${plural(s.queuedMessages, 'queued notification')}` : ''
  const question = `Delete the subscription ${s.name || expression(s)}? This stops its notifications${discarded}, and cannot be undone.`
  return <>
    {lastError !== '' && <p class="error">{lastError}</p>}
    <p><Expression query={expression(s)} /> {comparisons[s.comparison]?.words} {exact(s.threshold)}{s.for !== '0s' && ` for ${s.for}`}, evaluated every {s.interval}</p>
    {s.createdBy && <p>Created by {s.createdBy}{s.team && ` for team ${session.teamName(s.team)}`}.{s.state === 'unknown' && ' Its alerts are hidden because it has a different scope than you.'}</p>}
    {s.alerts.slice(0, maxListedAlerts).map(a => <p key={JSON.stringify(a.labels)}><State is={a.state} /> <Marks labels={a.labels} names={Object.keys(a.labels)} /> <span {...exactProps(number(a.value))}>{full(number(a.value))}</span> <Since t={Date.parse(a.activeAt) / 1000} /></p>)}
    {s.alerts.length > maxListedAlerts && <p class="note">Showing the first {maxListedAlerts} of {plural(s.alerts.length, 'alert')}.</p>}
    <p>{s.signed ? 'Signed notifications' : 'Notifications'} are sent to {s.target}. {s.queuedMessages > 0 && `${plural(s.queuedMessages, 'notification is', 'notifications are')} queued. `}{s.droppedMessages > 0 && `${plural(s.droppedMessages, 'notification was', 'notifications were')} dropped because delivery did not succeed in time.`}</p>
    {session.mayStore && <p><ActionButton action={action} work={remove} confirm={question} class="danger">Delete subscription</ActionButton></p>}
  </>
}
