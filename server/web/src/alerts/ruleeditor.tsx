import type { JSX } from 'preact'
import { useId, useRef, useState } from 'preact/hooks'
import { base } from '../address'
import { useSilences } from '../cluster/health'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { draftOf, newDraft, problemOf, ruleFile, ruleOfDraft, type Draft } from './draft'
import { NobodyNotified } from './receivers'
import { RuleFields, type Change } from './rulefields'
import { RuleFile } from './rulefile'
import { RulePreview } from './rulepreview'
import { RuleVersions } from './ruleversions'
import { keepDraft, newAlertId, readDraft } from './savedraft'
import { saveEdit, saveNew, type Conflict, type Created, type Target } from './saverule'
import { draftIdOf, nameOf, ownerText, type StoredRule } from './stored'
import { noWebhookInput, WebhookFields, webhookProblem, withWebhook } from './webhookfields'
import './style.css'

interface Props {
  target?: Target // the stored rule to edit; without it, the editor creates an alert
  queries?: string[] // from which a new alert can start
  done: () => void
}

/** The state of the last attempt to save. */
interface Status { sending?: boolean, saved?: string, conflict?: Conflict, error?: string }

/** Creates an alerting rule or edits a stored rule. The tab keeps each change until the rule is saved or the draft is discarded. */
export function RuleEditor({ target, queries = [], done }: Props): JSX.Element {
  const session = useSession()
  const formId = useId()
  const id = target ? draftIdOf(target.stored, target.rule) : newAlertId
  const initial = (): Draft => target ? draftOf(target.rule) : newDraft(queries[0] ?? '')
  const [isRestored, setRestored] = useState(() => readDraft(session, id) !== null)
  const [draft, setDraft] = useState(() => readDraft(session, id) ?? initial())
  const latest = useRef(draft) // several changes can arrive before the next render
  const [fields, setFields] = useState({ key: 0, focus: true }) // a new key loads the draft into the query editor
  const [status, setStatus] = useState<Status>({})
  const [webhook, setWebhook] = useState(noWebhookInput) // not in the draft, because the browser must not store secrets
  const [created] = useState<Created>(() => new Map())
  const alertmanagers = useSilences().data?.alertmanagers.length

  const change: Change = apply => {
    latest.current = apply(latest.current)
    setDraft(latest.current)
    keepDraft(session, id, latest.current)
    setStatus(s => s.saved === undefined ? s : {})
  }
  const replace = (apply: (draft: Draft) => Draft, focus = true): void => {
    change(apply)
    setFields(({ key }) => ({ key: key + 1, focus }))
  }
  const forget = (): void => {
    keepDraft(session, id, null)
    setRestored(false)
  }
  const discard = (): void => {
    replace(initial)
    setWebhook(noWebhookInput)
    forget()
    setStatus({})
  }
  const close = (): void => {
    forget()
    done()
  }
  const save = async (expected: StoredRule | null): Promise<void> => {
    if (status.sending || status.saved !== undefined || !session.mayStore) return
    const error = problemOf(latest.current) || webhookProblem(webhook)
    setStatus(error === '' ? { sending: true } : { error })
    if (error !== '') return
    const edited = withWebhook(ruleOfDraft(latest.current), webhook)
    try {
      const conflict = await (target ? saveEdit(session.server, target, expected, edited) : saveNew(session.server, session.team, edited, created))
      setStatus(conflict ? { conflict } : { saved: nameOf(edited) })
      if (conflict) return
      if (target) close()
      else forget()
    } catch (e) {
      session.judge(e)
      setStatus({ error: errorMessage(e) })
    }
  }
  const submit = (e: Event): void => {
    e.preventDefault()
    void save(draft.base)
  }

  const removeWebhook = (): void => change(old => {
    const edited = { ...old.rule }
    delete edited.webhook
    return { ...old, rule: edited }
  })
  const rule = withWebhook(ruleOfDraft(draft), webhook)
  const groupName = target?.stored.group.name ?? (nameOf(rule) || 'NewAlert')
  const owner = target ? ownerText(target.stored, session) : ''
  const { conflict, saved, error } = status
  // The preview is outside the form, because its legend has buttons. It precedes Save, so that a phone shows it first.
  return <section class="rule-form" aria-label={target ? 'Edit rule' : 'New alert'}>
    <form id={formId} class="subscribe" onSubmit={submit}>
      <h2 class="long">{target ? <>Edit {nameOf(target.rule)} <i>in {target.stored.namespace} / {groupName}{owner && ` (${owner})`}</i></> : 'New alert'}</h2>
      {isRestored && <p class="note long">Your unsaved draft was restored. <button type="button" onClick={discard}>Discard draft</button></p>}
      {queries.length > 1 && <p class="note long">Start from{' '}
        {queries.map((expr, i) => <button key={i} type="button" onClick={() => replace(d => ({ ...d, sign: null, rule: { ...d.rule, expr } }))}><code>{expr}</code></button>)}
      </p>}
      <RuleFields key={fields.key} focus={fields.focus} draft={draft} change={change} replace={apply => replace(apply)} />
      {rule.alert !== undefined && <WebhookFields stored={draft.rule.webhook} input={webhook} remove={removeWebhook} set={input => {
        setWebhook(input)
        change(d => d)
      }} />}
      {target && <RuleVersions target={target} load={version => replace(d => draftOf(version, d.base), false)} replaced={close} />}
    </form>
    <RulePreview draft={draft} stored={target?.stored} />
    <div class="rule-actions">
      {conflict && <div class="conflict" role="alert">
        <p class="warning">Someone else {conflict.theirs ? 'changed this rule to the version below' : 'deleted or renamed this rule'} after you began editing. Your draft is kept, but is not saved.</p>
        {conflict.theirs && <pre>{ruleFile(groupName, conflict.theirs)}</pre>}
        <button type="button" onClick={() => void save(conflict.theirs)}>{conflict.theirs ? 'Replace it with my draft' : 'Add my draft to the group'}</button>
      </div>}
      {rule.alert !== undefined && !rule.webhook && alertmanagers === 0 && <NobodyNotified remedy="Enter a webhook URL" />}
      {error && <p class="error" role="alert">{error}</p>}
      <p>
        {session.mayStore && <button class="primary" form={formId}>{target ? 'Save rule' : 'Save alert'}</button>}{' '}
        <button type="button" class="quiet" onClick={close}>{saved === undefined ? 'Cancel' : 'Close'}</button>{' '}
        {!session.mayStore && <span class="note">{session.denied ? 'Sign in to save. Your draft is kept.' : `Saving requires ${session.storingRequires}.`}</span>}
        <span role="status">{saved !== undefined && <>Saved {saved}. <a href={`${base}alerts?show=rules&search=${encodeURIComponent(saved)}`}>View rule</a></>}</span>
      </p>
      {rule.expr !== '' && <RuleFile text={ruleFile(groupName, rule.alert === '' ? { ...rule, alert: 'NewAlert' } : rule)} open={!session.mayStore && !session.denied} />}
    </div>
  </section>
}
