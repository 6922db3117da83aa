import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useVariant } from '../embedded'
import { serverNow } from '../clock'
import { time } from '../format'
import { PollStatus, type Polled } from '../polled'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { matcherFields, matcherHelp, matcherText, parseMatchers, parsePeriod, type Silences } from './silences'

/** Lists active and planned silences, and lets an editor create or expire one. */
export function SilenceList({ silences }: { silences: Polled<Silences> }): JSX.Element {
  const { full, embedded } = useVariant()
  const session = useSession()
  const [error, fail] = useState('')
  const managers = silences.data?.alertmanagers ?? []
  const all = [...new Map(managers.flatMap(m => [...m.silences, ...m.pending ?? []]).map(s => [s.id, s])).values()]
  const run = (change: Promise<unknown>): void => {
    fail('')
    change.catch((e: unknown) => fail(errorMessage(e))).finally(silences.again)
  }
  const submit = (e: SubmitEvent): void => {
    e.preventDefault()
    const form = e.currentTarget as HTMLFormElement
    const text = (name: string): string => (new FormData(form).get(name) as string).trim()
    const period = parsePeriod(text('from'), text('to'), Math.floor(serverNow()))
    const matchers = parseMatchers(text('labels'))
    if (typeof period === 'string') fail(period)
    else if (!matchers) fail(matcherHelp)
    else run(session.server.change('POST', 'silences', { ...matcherFields(matchers), ...period, createdBy: 'anonymous', comment: text('comment') }).then(() => form.reset()))
  }
  return <>
    <PollStatus on={silences} />
    {managers.map(m => m.error !== undefined && <p key={m.url} class="note warning">Failed to load silences from {m.url}: {m.error}</p>)}
    {embedded && <p>Silences require an Alertmanager, which this embedded server cannot use.</p>}
    {full && silences.data && managers.length === 0 && <p>No Alertmanager is configured. Add one to the <code>alertmanagers</code> setting.</p>}
    {managers.length > 0 && session.may('editor') && <form class="subscribe" aria-label="New silence" onSubmit={submit}>
      <label class="long">Matchers <input name="labels" required autocomplete="off" autocapitalize="off" placeholder={'job=node instance=~"db-.*"'} /></label>
      <label>From <input name="from" defaultValue="now" required /></label>
      <label>To <input name="to" defaultValue="now+2h" required /></label>
      <label class="long">Comment <input name="comment" required autocomplete="off" placeholder="For example, database maintenance" /></label>
      <p class="long"><button class="primary">Create silence</button> <span class="note">For planned maintenance, enter future times as YYYY-MM-DD HH:MM.</span></p>
    </form>}
    {error !== '' && <p class="error" role="alert">{error}</p>}
    {managers.some(m => m.error === undefined) && all.length === 0 && <p class="note">No active or planned silences.</p>}
    {all.map(s => {
      const start = Date.parse(s.startsAt ?? '') / 1000
      return <p key={s.id} class="silence">
        <span class="badge">{managers.some(m => m.pending?.includes(s)) ? 'planned' : 'active'}</span><code>{s.matchers.map(matcherText).join(', ')}</code>{' '}
        from {time(start)} to {time(Date.parse(s.endsAt) / 1000)} by {s.createdBy}: {s.comment}{' '}
        {s.warning && <span class="warning">Warning: {s.warning}. </span>}
        {session.may('editor') && s.readOnly !== true && <button onClick={() => run(session.server.change('DELETE', `silences/${encodeURIComponent(s.id)}`))}>Expire silence</button>}
      </p>
    })}
  </>
}
