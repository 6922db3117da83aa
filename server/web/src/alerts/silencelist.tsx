import type { JSX } from 'preact'
import { ActionButton, ActionError, ActionStatus, submitTo, useAction } from '../action'
import { serverNow } from '../clock'
import { useVariant } from '../embedded'
import { time } from '../format'
import { PollStatus, type Polled } from '../polled'
import { useSession } from '../session'
import { ExpireSilence } from './expiresilence'
import { draftPrefix, useFormDraft } from './formdraft'
import { useNewSilence, type Attempt } from './newsilence'
import { matcherFields, matcherHelp, matcherText, parseMatchers, parsePeriod, silencesOf, type Silences } from './silences'

/** Lists active and planned silences, and lets an editor create or expire one. */
export function SilenceList({ silences }: { silences: Polled<Silences> }): JSX.Element {
  const { full, embedded } = useVariant()
  const session = useSession()
  const action = useAction(silences)
  const managers = silences.data?.alertmanagers ?? []
  const all = [...new Map(managers.flatMap(silencesOf).map(s => [s.id, s])).values()]
  return <>
    <PollStatus on={silences} />
    {managers.map(m => m.error !== undefined && <p key={m.url} class="note warning">Failed to load silences from {m.url}: {m.error}</p>)}
    {embedded && <p>Silences require an Alertmanager, which this embedded server cannot use.</p>}
    {full && silences.data && managers.length === 0 && <p>No Alertmanager is configured. Add one to the <code>alertmanagers</code> setting.</p>}
    {managers.length > 0 && session.may('editor') && <NewSilence silences={silences} />}
    <ActionStatus of={action} />
    {managers.some(m => m.error === undefined) && all.length === 0 && <p class="note">No active or planned silences.</p>}
    {all.map(s => {
      const start = Date.parse(s.startsAt ?? '') / 1000
      return <p key={s.id} class="silence">
        <span class="badge">{managers.some(m => m.pending?.includes(s)) ? 'planned' : 'active'}</span><code>{s.matchers.map(matcherText).join(', ')}</code>{' '}
        from {time(start)} to {time(Date.parse(s.endsAt) / 1000)} by {s.createdBy}: {s.comment}{' '}
        {s.warning && <span class="warning">Warning: {s.warning}. </span>}
        <ExpireSilence silence={s} action={action} next="[name=labels]" />
      </p>
    })}
  </>
}

const emptyForm = { labels: '', from: 'now', to: 'now+2h', comment: '', attempt: null as Attempt | null }

function NewSilence({ silences }: { silences: Polled<Silences> }): JSX.Element {
  const action = useAction(silences)
  const form = useFormDraft(draftPrefix(useSession(), 'planned silence'), emptyForm)
  const create = useNewSilence(form, action, silences)

  const submit = (): Promise<void> => {
    const { labels, from, to, comment } = form.latest()
    const period = parsePeriod(from.trim(), to.trim(), Math.floor(serverNow()))
    const matchers = parseMatchers(labels)
    if (typeof period === 'string') throw new ActionError(period)
    if (!matchers) throw new ActionError(matcherHelp)
    return create({ ...matcherFields(matchers), ...period, createdBy: 'anonymous', comment: comment.trim() })
  }

  // A silence cannot be edited, so a change during the request could not be applied.
  const field = (name: Exclude<keyof typeof emptyForm, 'attempt'>) => ({
    name, value: form.value[name], required: true, autocomplete: 'off', readOnly: action.running !== null,
    onInput: (e: Event) => form.change(old => ({ ...old, [name]: (e.target as HTMLInputElement).value, attempt: null })),
  })
  return <form class="subscribe" aria-label="New silence" onSubmit={submitTo(action, submit)}>
    <label class="long">Matchers <input {...field('labels')} autocapitalize="off" placeholder={'job=node instance=~"db-.*"'} /></label>
    <label>From <input {...field('from')} /></label>
    <label>To <input {...field('to')} /></label>
    <label class="long">Comment <input {...field('comment')} placeholder="For example, database maintenance" /></label>
    <p class="long"><ActionButton action={action} class="primary">Create silence</ActionButton> <span class="note">For planned maintenance, enter future times as YYYY-MM-DD HH:MM.</span></p>
    <ActionStatus of={action} />
  </form>
}
