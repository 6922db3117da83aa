import type { Webhook } from './stored'

/** A new webhook, as the user has entered it. */
export interface WebhookInput {
  url: string
  secret: string
  // What a reload has removed, until the user enters it again or continues without it.
  lostURL: boolean
  lostSecret: boolean
  toJSON?: () => WebhookInput
}

export const noWebhookInput: WebhookInput = { url: '', secret: '', lostURL: false, lostSecret: false }

/**
 * Changes a field. The path of a URL is often a credential too, so both fields stay in the memory of the page. A stored draft
 * records only that they were entered.
 */
export function withInput(old: WebhookInput, change: { url: string } | { secret: string }): WebhookInput {
  const input = { ...old, ...change }
  const lostURL = input.lostURL && input.url === ''
  const lostSecret = input.lostSecret && input.secret === ''
  const stored = { ...noWebhookInput, lostURL: lostURL || input.url !== '', lostSecret: lostSecret || input.secret !== '' }
  return { ...input, lostURL, lostSecret, toJSON: () => stored }
}

/** Returns the input after the user has accepted the loss. */
export const withoutLost = (input: WebhookInput): WebhookInput => withInput({ ...input, lostURL: false, lostSecret: false }, { url: input.url })

/** Names the fields that a reload has removed, or returns "". */
export const lostFields = ({ lostURL, lostSecret }: WebhookInput): string => [lostURL && 'webhook URL', lostSecret && 'signing secret'].filter(Boolean).join(' and the ')

/** Returns why a webhook cannot be saved, or "". The server validates everything else. */
export function webhookProblem(input: WebhookInput): string {
  if (lostFields(input) !== '') return `Enter the ${lostFields(input)} again, or click Continue without.`
  return input.url.trim() === '' && input.secret !== '' ? 'Enter a webhook URL, or remove the signing secret.' : ''
}

/** Returns a rule or an SLO with the webhook that the user has entered, if there is one. */
export const withWebhook = <T extends { webhook?: Webhook }>(owner: T, { url, secret }: WebhookInput): T =>
  url.trim() === '' ? owner : { ...owner, webhook: { url: url.trim(), ...secret !== '' && { secret } } }

/** The webhook part of a form: the stored webhook unless the user has removed it, and the fields for a new one. */
export interface WebhookState { stored: Webhook | undefined, input: WebhookInput }

/** Returns the state after a save has turned sent into saved. It keeps what the user has changed during the request. */
export function webhookAfterSave(latest: WebhookState, sent: WebhookState, saved: Webhook | undefined): WebhookState {
  const isUnchanged = latest.input === sent.input && latest.stored === sent.stored
  return isUnchanged ? { stored: saved, input: noWebhookInput } : { stored: undefined, input: latest.input }
}
