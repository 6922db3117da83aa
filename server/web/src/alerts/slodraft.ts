import { duration, seconds } from '../format'
import { parseQuantity, typedSeconds } from '../quantity'
import type { Session } from '../session'
import { listDrafts } from '../unsaved'
import { draftPrefix } from './formdraft'
import { labelHelp, labelText, parseLabels } from './labeltext'
import type { Definition, StoredSLO } from './saveslo'
import type { Objective } from './slo'
import { sloKey } from './state'
import type { Owner, Webhook } from './stored'
import { noWebhookInput, webhookAfterSave, webhookProblem, type WebhookInput, type WebhookState } from './webhookinput'

/** Identifies a stored SLO. */
export interface Origin { name: string, owner: Owner }

export const originOf = ({ name, stored }: Objective): Origin | null => stored ? { name, owner: stored } : null

export const keyOfOrigin = ({ name, owner }: Origin): string => sloKey({ name, stored: owner })

export type TextField = 'name' | 'target' | 'window' | 'kind' | 'good' | 'total' | 'error_ratio' | 'labels'

/** The contents of the SLO editor. */
export interface SLOForm extends Record<TextField, string> {
  origin: Origin | null // null for a new SLO
  base: StoredSLO // the stored SLO when editing began
  backfill: boolean
  storedWebhook: Webhook | undefined // undefined if the user has removed it
  webhook: WebhookInput
}

export const newSLO: StoredSLO = { name: '', version: '0', definition: { target: 99.9 } }

export const sloDraftKey = (session: Session, origin: Origin | null): string => draftPrefix(session, 'slo') + (origin ? keyOfOrigin(origin) : '')

/** Lists the unsaved SLOs of the tab. */
export function sloDrafts(session: Session): { key: string, name: string, origin: Origin | null }[] {
  return listDrafts(draftPrefix(session, 'slo')).map(({ key, draft }) => {
    const { name, origin } = draft as SLOForm
    return { key, origin, name: name || 'a new SLO' }
  })
}

export function formOf(origin: Origin | null, base: StoredSLO): SLOForm {
  const { target, window = '30d', good = '', total = '', error_ratio = '', labels = {}, webhook } = base.definition
  return {
    origin, base, name: base.name, target: String(target), window, kind: error_ratio ? 'ratio' : 'counters', good, total, error_ratio,
    labels: labelText(labels), backfill: origin === null, storedWebhook: webhook, webhook: noWebhookInput,
  }
}

const webhookOf = (form: SLOForm): WebhookState => ({ stored: form.storedWebhook, input: form.webhook })

/** Returns the contents of the editor as an edit of the SLO that sent has become. */
export function afterSave(latest: SLOForm, sent: SLOForm, origin: Origin, saved: StoredSLO): SLOForm {
  const { stored, input } = webhookAfterSave(webhookOf(latest), webhookOf(sent), saved.definition.webhook)
  return { ...latest, origin, base: saved, backfill: latest.backfill && !sent.backfill, storedWebhook: stored, webhook: input }
}

/** Returns the events, the target and the window, or why they are invalid. */
function objectiveOf(form: SLOForm): Definition | string {
  const events = form.kind === 'ratio' ? { error_ratio: form.error_ratio } : { good: form.good, total: form.total }
  if (Object.values<string>(events).some(text => text.trim() === '')) return form.kind === 'ratio' ? 'Enter the error ratio.' : 'Enter the good events and all events.'

  const window = typedSeconds(form.window)
  const target = parseQuantity(form.target, 'percent').value
  if (window === null) return 'Enter a window such as 30d.'
  if (target === undefined) return 'Enter a target such as 99.9%.'
  return { ...events, target, window: window === seconds(form.window) ? form.window.trim() : duration(window) }
}

/** Returns the definition for a preview as JSON, or "" while it is incomplete. */
export function previewOf(form: SLOForm): string {
  const objective = objectiveOf(form)
  return typeof objective === 'string' ? '' : JSON.stringify(objective)
}

/** Returns the definition without its webhook, or why the form cannot be saved. The server validates everything else. */
export function definitionOf(form: SLOForm): Definition | string {
  const objective = objectiveOf(form)
  if (typeof objective === 'string') return objective

  const labels = parseLabels(form.labels)
  if (!labels) return labelHelp

  // Browsers and proxies would normalize the path.
  if (form.name.trim().split('/').some(part => ['', '.', '..'].includes(part))) return 'Enter a name that does not start or end with a slash, and has more than dots between slashes.'
  return webhookProblem(form.webhook) || { ...objective, labels }
}
