import type { JSX } from 'preact'
import { base } from '../address'
import { useVariant } from '../embedded'
import { plural } from '../format'
import { manualLink } from '../manual'
import type { Group, Rule } from './rules'

const settingRemedy = 'Set alert-webhook'

/** Returns how to add a webhook to a rule of a group, or "" if the group cannot have one. */
export const webhookRemedy = (group: Group): string => {
  if (group.stored) return `Edit the ${group.stored.kind === 'slos' ? 'SLO' : 'rule'} to add a webhook`
  return group.file === 'self-alerts' || group.file === 'slo' ? settingRemedy : ''
}

/** Warns about an alerting rule that has neither a webhook nor an Alertmanager. */
export function NobodyNotified({ remedy }: { remedy: string }): JSX.Element | null {
  const { full, embedded, callsProgram } = useVariant()
  if (callsProgram) return <p class="note">The program that embeds this server is notified when this alert fires.</p>
  if (embedded) return <p class="warning unnotified"><b>Nobody will be notified</b> when this alert fires. {remedy && remedy !== settingRemedy ? `${remedy}, or set` : 'Set'} <code>Options.OnAlert</code> in the program.</p>
  if (!full) return null
  return <p class="warning unnotified">
    <b>Nobody will be notified</b> when this alert fires, because no Alertmanager is configured{remedy && ' and the rule has no webhook'}.{' '}
    {remedy ? `${remedy}, or add` : 'Add'} an Alertmanager to the <code>alertmanagers</code> setting. <a href={base + manualLink('rules', 'notifications')}>Learn more</a>
  </p>
}

/** Shows the webhook of a rule, and why its notifications are not delivered. */
export function WebhookStatus({ of: { target, queuedMessages = 0, lastError } }: { of: NonNullable<Rule['webhook']> }): JSX.Element {
  return <>
    <p>Notifies {target ? <>the webhook at <code>{target}</code></> : 'a webhook'}.{queuedMessages > 0 && ` ${plural(queuedMessages, 'notification is', 'notifications are')} queued.`}</p>
    {lastError && <p class="error">Delivery is failing, and is retried for 24 hours: {lastError}</p>}
  </>
}
