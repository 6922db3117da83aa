import type { JSX } from 'preact'
import { useId, useState } from 'preact/hooks'
import { ActionButton, ActionError, ActionStatus, submitTo, useAction } from '../action'
import { base } from '../address'
import { useSilences } from '../cluster/health'
import { useSession } from '../session'
import { keepDraft } from '../unsaved'
import { draftOf, newDraft, problemOf, ruleFile, ruleOfDraft, withStoredWebhook, type Draft } from './draft'
import { CloseButton, DraftList, useFormDraft } from './formdraft'
import { NobodyNotified } from './receivers'
import { RuleFields, type Change } from './rulefields'
import { RuleFile } from './rulefile'
import { ruleDrafts, ruleKey, type RuleForm, type Source } from './ruleform'
import { RulePreview } from './rulepreview'
import { RuleVersions } from './ruleversions'
import { saveEdit, saveNew, type Conflict, type Target } from './saverule'
import { nameOf, ownerText, type StoredRule } from './stored'
import { WebhookFields } from './webhookfields'
import { noWebhookInput, webhookAfterSave, webhookProblem, withWebhook, type WebhookState } from './webhookinput'
import './style.css'

interface Props {
  source?: Source // by default, a new alert with the first of queries
  queries?: string[] // from which a new alert can start
  done: () => void
}

const formOf = (source: Source): RuleForm => ({ source, draft: typeof source === 'string' ? newDraft(source) : draftOf(source.rule), webhook: noWebhookInput })

const webhookOf = (form: RuleForm): WebhookState => ({ stored: form.draft.rule.webhook, input: form.webhook })

/** Returns the contents of the editor as an edit of the rule that sent has become. */
function afterSave(latest: RuleForm, sent: RuleForm, saved: Target): RuleForm {
  const { stored, input } = webhookAfterSave(webhookOf(latest), webhookOf(sent), saved.rule.webhook)
  return { source: saved, draft: { ...withStoredWebhook(latest.draft, stored), base: saved.rule }, webhook: input }
}

/** Creates an alerting rule or edits a stored rule. The tab keeps each change until the rule is saved or the draft is discarded. */
export function RuleEditor({ source, queries = [], done }: Props): JSX.Element {
  const session = useSession()
  const [opened, open] = useState(source ?? queries[0] ?? '')
  return <Form key={ruleKey(session, opened)} opened={opened} queries={queries} open={open} done={done} />
}

function Form({ opened, queries, open, done }: { opened: Source, queries: string[], open: (other: Source) => void, done: () => void }): JSX.Element {
  const session = useSession()
  const formId = useId()
  const action = useAction()
  const [initial, setInitial] = useState(() => formOf(opened)) // after a save, the saved rule
  const form = useFormDraft(ruleKey(session, initial.source), initial)
  const [fields, setFields] = useState({ key: 0, focus: true }) // a new key loads the draft into the query editor
  const [conflict, setConflict] = useState<Conflict | null>(null)
  const alertmanagers = useSilences().data?.alertmanagers.length

  const target = typeof initial.source === 'string' ? undefined : initial.source
  const openedAsNew = typeof opened === 'string'
  const saved = initial.source === opened ? undefined : target

  const change: Change = apply => form.change(old => ({ ...old, draft: apply(old.draft) }))
  const reloadFields = (focus: boolean): void => setFields(({ key }) => ({ key: key + 1, focus }))
  const replace = (apply: (draft: Draft) => Draft, focus = true): void => {
    change(apply)
    reloadFields(focus)
  }
  const discard = (): void => {
    form.discard()
    reloadFields(true)
    setConflict(null)
    action.clear()
  }
  const close = (): void => {
    form.discard()
    if (form.isOpen()) done()
  }

  const save = async (expected: StoredRule | null): Promise<void> => {
    const sent = form.latest()
    if (!session.mayStore || saved && sent === initial) return
    const problem = problemOf(sent.draft) || webhookProblem(sent.webhook)
    if (problem !== '') throw new ActionError(problem)

    const edited = withWebhook(ruleOfDraft(sent.draft), sent.webhook)
    const result = await (target ? saveEdit(session.server, target, expected, edited) : saveNew(session.server, session.team, edited))
    setConflict('theirs' in result ? result : null)
    if ('theirs' in result) return

    const edits = form.editsSince(sent)
    if (!edits && !openedAsNew) {
      close()
      return
    }

    // The editor continues with the saved rule, so that another save, even with another name, replaces it.
    form.discard()
    if (edits) keepDraft(ruleKey(session, result), afterSave(edits, sent, result))
    setInitial(afterSave(sent, sent, result))
  }

  const { draft, webhook } = form.value
  const rule = withWebhook(ruleOfDraft(draft), webhook)
  const groupName = target?.stored.group.name ?? (nameOf(rule) || 'NewAlert')
  const owner = target ? ownerText(target.stored, session) : ''
  const otherDrafts = target ? [] : ruleDrafts(session).filter(d => d.key !== ruleKey(session, opened))

  // The preview is outside the form, because its legend has buttons. It precedes Save, so that a phone shows it first.
  return <section class="rule-form" aria-label={target ? 'Edit rule' : 'New alert'}>
    <form id={formId} class="subscribe" onSubmit={submitTo(action, () => save(form.latest().draft.base))}>
      <h2 class="long">{target ? <>Edit {nameOf(target.rule)} <i>in {target.stored.namespace} / {groupName}{owner && ` (${owner})`}</i></> : 'New alert'}</h2>
      {form.isRestored && <p class="note long">Your unsaved draft was restored. <ActionButton action={action} work={discard} confirm="Discard this draft? This cannot be undone.">Discard draft</ActionButton></p>}
      <DraftList drafts={otherDrafts.map(d => ({ ...d, open: () => open(d.source) }))} />
      {queries.length > 1 && !target && <p class="note long">Start from{' '}
        {queries.map((expr, i) => <button key={i} type="button" onClick={() => replace(d => ({ ...d, sign: null, rule: { ...d.rule, expr } }))}><code>{expr}</code></button>)}
      </p>}
      <RuleFields key={fields.key} focus={fields.focus} draft={draft} change={change} replace={apply => replace(apply)} />
      {rule.alert !== undefined && <WebhookFields stored={draft.rule.webhook} input={webhook} remove={() => change(d => withStoredWebhook(d, undefined))}
        set={input => form.change(old => ({ ...old, webhook: input }))} />}
      {target && !openedAsNew && <RuleVersions key={target.stored.version} target={target} action={action} replaced={close} load={version => {
        const before = form.latest()
        replace(d => draftOf(version, d.base), false)
        return before === initial ? null : { text: 'The selected version has replaced your changes.', undo: () => replace(() => before.draft, false) }
      }} />}
    </form>
    <RulePreview draft={draft} stored={target?.stored} />
    <div class="rule-actions">
      {conflict && <div class="conflict" role="alert">
        <p class="warning">Someone else {conflict.theirs ? 'changed this rule to the version below' : 'deleted or renamed this rule'} after you began editing. Your draft is kept, but is not saved.</p>
        {conflict.theirs && <pre>{ruleFile(groupName, conflict.theirs)}</pre>}
        <ActionButton action={action} work={() => save(conflict.theirs)}>{conflict.theirs ? 'Replace it with my draft' : 'Add my draft to the group'}</ActionButton>
      </div>}
      {rule.alert !== undefined && !rule.webhook && alertmanagers === 0 && <NobodyNotified remedy="Enter a webhook URL" />}
      <ActionStatus of={action} />
      <p>
        {session.mayStore && <ActionButton action={action} class="primary" form={formId}>{openedAsNew ? 'Save alert' : 'Save rule'}</ActionButton>}{' '}
        <CloseButton action={action} form={form} done={done} text={saved ? 'Close' : 'Cancel'} />{' '}
        {!session.mayStore && <span class="note">Saving requires {session.storingRequires}.</span>}
        <span role="status">{saved && <>
          Saved {nameOf(saved.rule)}. {form.isChanged && <b class="warning">Your later changes are not saved yet. </b>}
          <a href={`${base}alerts?show=rules&search=${encodeURIComponent(nameOf(saved.rule))}`}>View rule</a>
        </>}</span>
      </p>
      {rule.expr !== '' && <RuleFile text={ruleFile(groupName, rule.alert === '' ? { ...rule, alert: 'NewAlert' } : rule)} open={!session.mayStore} />}
    </div>
  </section>
}
