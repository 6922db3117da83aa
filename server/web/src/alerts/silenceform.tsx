import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { ActionButton, ActionStatus, submitTo, useAction } from '../action'
import { serverNow } from '../clock'
import { duration, plural, time } from '../format'
import { typedSeconds } from '../quantity'
import { matcher } from '../matchers'
import type { Polled } from '../polled'
import type { Labels } from '../result'
import { useSession } from '../session'
import { useSettled } from '../settled'
import { readDraft } from '../unsaved'
import { useCurrent } from './current'
import { ExpireSilence } from './expiresilence'
import { draftPrefix, useFormDraft } from './formdraft'
import { useNewSilence, type Attempt } from './newsilence'
import { idOf, type Alert } from './rules'
import { isEquality, matcherFields, matcherHelp, matcherText, operatorOf, parseMatchers, type Matcher, type Silenced, type Silences } from './silences'

interface Props { labels: Labels, active: Alert[], silenced: Silenced, silences: Polled<Silences> }

/** Lists the silences of an alert, and lets an editor create or expire one. */
export function AlertSilences(props: Props): JSX.Element | null {
  const { silenced, silences } = props
  const session = useSession()
  const alertId = idOf(props.labels)
  const draftKey = draftPrefix(session, 'silence') + alertId
  const [editing, edit] = useState(() => readDraft(draftKey) !== null)
  const action = useAction(silences)
  const opener = useRef<HTMLButtonElement>(null)
  const wasEditing = useRef(false)
  useEffect(() => {
    if (wasEditing.current && !editing) opener.current?.focus()
    wasEditing.current = editing
  }, [editing])
  if (!silences.data?.alertmanagers.length) return null
  const isShared = props.active.some(a => a.id === alertId && a.cannotSilence === true)
  return <>
    {silenced.by.map(s => <p key={s.id} class="silenced-by">
      <b>Silenced until {time(Date.parse(s.endsAt) / 1000)}</b> by {s.createdBy}: {s.comment} <i>{s.matchers.map(matcherText).join(', ')}</i>{' '}
      {s.warning && <span class="warning">Warning: {s.warning}. </span>}
      <ExpireSilence silence={s} action={action} next=".silence-action button" />
    </p>)}
    {silenced.partial && <p class="warning">Some Alertmanagers have no matching silence and still send notifications.</p>}
    <ActionStatus of={action} />
    {!session.may('editor') ? <p class="note">Creating or expiring a silence requires the editor role.</p>
      : isShared ? <p class="note">This alert is shared, so only the team that owns it or an administrator can silence it.</p>
        : editing ? <SilenceForm {...props} draftKey={draftKey} done={() => edit(false)} />
          : <p class="silence-action"><button ref={opener} class={silenced.by.length > 0 ? '' : 'primary'} onClick={() => edit(true)}>{silenced.by.length > 0 ? 'Add another silence' : 'Silence'}</button></p>}
  </>
}

/**
 * Counts the active alerts that a silence would match, or returns null while that is unknown. Only the server can evaluate a
 * regex, so it counts the ALERTS series unless all matchers are for equality. Those series lack the external labels.
 */
function useAffected(matchers: Matcher[], active: Alert[], external: Labels): number | null {
  const isSimple = matchers.every(isEquality)
  const own = matchers.filter(m => !isEquality(m) || external[m.name] !== m.value)
  const isCountable = !isSimple && !own.some(m => m.name in external)
  const query = isCountable ? `count(count without (alertstate) (ALERTS{${own.map(m => matcher(m.name, operatorOf(m), m.value)).join(',')}}))` : ''
  const settled = useSettled(query)
  const { data } = useCurrent<{ result: { value: [number, string] }[] }>(settled === '' ? '' : 'query', { query: settled })
  if (isSimple) return active.filter(a => matchers.every(m => (a.labels[m.name] ?? external[m.name] ?? '') === m.value)).length
  return data && isCountable && settled === query ? Number(data.result[0]?.value[1] ?? 0) : null
}

const clockMargin = 1 // seconds by which the estimate of the server's time can be ahead; the silence would otherwise start late

const emptyForm = { duration: '2h', createdBy: '', comment: '', matchers: '', omitted: [] as string[], attempt: null as Attempt | null }

function SilenceForm({ labels: own, active, silences, draftKey, done }: Props & { draftKey: string, done: () => void }): JSX.Element {
  const session = useSession()
  const external = silences.data?.externalLabels
  const labels = Object.entries({ ...external, ...own })
  const action = useAction(silences)
  const draft = useFormDraft(draftKey, emptyForm)
  const create = useNewSilence(draft, action, silences, done)
  const form = draft.value
  const { omitted } = form
  const comment = useRef<HTMLInputElement>(null)
  useEffect(() => comment.current?.focus(), [])
  const typed = parseMatchers(form.matchers)
  // A typed matcher replaces the checkbox of its label, which would otherwise still limit the silence to one value.
  const isReplaced = (name: string): boolean => typed?.some(m => m.name === name) ?? false
  const isChosen = (name: string): boolean => !omitted.includes(name) && !isReplaced(name)
  const chosen: Matcher[] = [...labels.filter(([name]) => isChosen(name)).map(([name, value]) => ({ name, value, isRegex: false })), ...typed ?? []]
  const affected = useAffected(chosen, active, external ?? {})
  const length = typedSeconds(form.duration) ?? 0
  const invalid = !typed ? matcherHelp : chosen.length === 0 ? 'Select at least one label.' : length < 1 ? 'Enter a duration such as 30m, 2h or 1d.' : ''

  // The server replaces the author with the signed-in user, if there is one.
  const submit = (): Promise<void> => create({
    ...matcherFields(chosen), startsAt: new Date(1000 * Math.floor(serverNow() - clockMargin)).toISOString(), duration: duration(length),
    createdBy: form.createdBy.trim() || 'anonymous', comment: form.comment,
  })
  const cancel = (): void => {
    draft.discard()
    done()
  }

  // A silence cannot be edited, so a change during the request could not be applied.
  const isSending = action.running !== null
  const set = (fields: Partial<typeof emptyForm>): void => draft.change(old => ({ ...old, ...fields, attempt: null }))
  const omit = (names: string[]): void => set({ omitted: names })
  const field = (name: 'duration' | 'createdBy' | 'comment' | 'matchers') =>
    ({ name, value: form[name], readOnly: isSending, onInput: (e: Event) => set({ [name]: (e.target as HTMLInputElement).value }) })
  return <form class="subscribe silence-form" aria-label="New silence" onSubmit={submitTo(action, submit)}>
    <p class="long matchers" role="group" aria-label="Matchers">Silence alerts with these labels: {labels.map(([name, value]) =>
      <label key={name}><input type="checkbox" checked={isChosen(name)} disabled={isSending || isReplaced(name)} onChange={e => omit(e.currentTarget.checked ? omitted.filter(n => n !== name) : [...omitted, name])} /> <i>{name}=</i>{value}</label>)}</p>
    <label class="long">Other matchers <input {...field('matchers')} autocomplete="off" autocapitalize="off" placeholder={'Optional, such as: pod=~"web-.*"'} /></label>
    <label>Duration <input {...field('duration')} size={6} required autocomplete="off" /></label>
    {!session.who?.name && <label>Created by <input {...field('createdBy')} placeholder="anonymous" /></label>}
    <label class="long">Comment <input {...field('comment')} ref={comment} required autocomplete="off" placeholder="Why is this alert silenced? (required)" /></label>
    <p class="long"><ActionButton action={action} class="primary" disabled={invalid !== ''}>Create silence</ActionButton> <button type="button" class="quiet" disabled={isSending} onClick={cancel}>Cancel</button>{' '}
      <span class="note" role="status">{invalid || `Silences ${affected === null ? 'all matching alerts' : plural(affected, 'active alert')} for ${duration(length)}.`}</span></p>
    <ActionStatus of={action} />
  </form>
}
