import type { JSX } from 'preact'
import { base } from '../address'
import { manualLink } from '../manual'
import type { Webhook } from './stored'
import { lostFields, withInput, withoutLost, type WebhookInput } from './webhookinput'

interface Props {
  stored: Webhook | undefined // whose URL and secret the server does not return
  input: WebhookInput
  set: (input: WebhookInput) => void
  remove: () => void
}

/** Shows the stored webhook of an alerting rule or an SLO, or the fields for a new one. */
export function WebhookFields({ stored, input, set, remove }: Props): JSX.Element {
  if (stored && input.url + input.secret + lostFields(input) === '') {
    return <div class="long field">
      <span>Webhook</span>
      <span class="stored-webhook"><code>{stored.target}</code> {stored.signed ? 'signed' : 'not signed'} <button type="button" onClick={remove}>Remove or replace</button></span>
    </div>
  }
  return <>
    <label class="grow">Webhook URL <input name="webhook" type="url" autocomplete="off" placeholder="Optional" value={input.url}
      onInput={e => set(withInput(input, { url: e.currentTarget.value }))} /></label>
    <SecretField input={input} set={set} />
    <LostFields input={input} set={set} />
    <p class="note long">The webhook receives <a href={base + manualLink('webhooks')} target="_blank" rel="noreferrer">a JSON message</a> when an alert fires and when it resolves. Silences do not apply to it.</p>
  </>
}

export function SecretField({ input, set, readOnly = false }: Pick<Props, 'input' | 'set'> & { readOnly?: boolean }): JSX.Element {
  return <label>Signing secret <input name="secret" type="password" minLength={16} maxLength={256} autocomplete="new-password" placeholder="Optional" readOnly={readOnly}
    value={input.secret} onInput={e => set(withInput(input, { secret: e.currentTarget.value }))} /></label>
}

/** Names the fields of a restored draft that must be entered again. */
export function LostFields({ input, set }: Pick<Props, 'input' | 'set'>): JSX.Element | null {
  if (lostFields(input) === '') return null
  return <p class="warning long" role="status">
    Enter the {lostFields(input)} again. The browser does not keep credentials across a reload.{' '}
    <button type="button" onClick={() => set(withoutLost(input))}>Continue without</button>
  </p>
}
