import type { JSX } from 'preact'
import { base } from '../address'
import { manualLink } from '../manual'
import type { Webhook } from './stored'

/** A new webhook, as the user has entered it. */
export interface WebhookInput { url: string, secret: string }

export const noWebhookInput: WebhookInput = { url: '', secret: '' }

/** Returns why a webhook cannot be saved, or "". The server validates everything else. */
export const webhookProblem = ({ url, secret }: WebhookInput): string => url.trim() === '' && secret !== '' ? 'Enter a webhook URL, or remove the signing secret.' : ''

/** Returns a rule or an SLO with the webhook that the user has entered, if there is one. */
export const withWebhook = <T extends { webhook?: Webhook }>(owner: T, { url, secret }: WebhookInput): T =>
  url.trim() === '' ? owner : { ...owner, webhook: { url: url.trim(), ...secret !== '' && { secret } } }

interface Props {
  stored: Webhook | undefined // whose URL and secret the server does not return
  input: WebhookInput
  set: (input: WebhookInput) => void
  remove: () => void
}

/** Shows the stored webhook of an alerting rule or an SLO, or the fields for a new one. */
export function WebhookFields({ stored, input, set, remove }: Props): JSX.Element {
  if (stored && input.url + input.secret === '') {
    return <div class="long field">
      <span>Webhook</span>
      <span class="stored-webhook"><code>{stored.target}</code> {stored.signed ? 'signed' : 'not signed'} <button type="button" onClick={remove}>Remove or replace</button></span>
    </div>
  }
  return <>
    <label class="grow">Webhook URL <input name="webhook" type="url" autocomplete="off" placeholder="Optional" value={input.url}
      onInput={e => set({ ...input, url: e.currentTarget.value })} /></label>
    <label>Signing secret <input name="secret" type="password" minLength={16} maxLength={256} autocomplete="new-password" placeholder="Optional" value={input.secret}
      onInput={e => set({ ...input, secret: e.currentTarget.value })} /></label>
    <p class="note long">The webhook receives <a href={base + manualLink('webhooks')} target="_blank" rel="noreferrer">a JSON message</a> when an alert fires and when it resolves. Silences do not apply to it.</p>
  </>
}
