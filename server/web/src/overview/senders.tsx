import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { ActionButton, ActionStatus, useAction, type Action } from '../action'
import { plural, time } from '../format'
import { matcher } from '../matchers'
import { graphOf, Since } from '../parts'
import { PollStatus, usePolled, type Polled } from '../polled'
import type { Labels } from '../result'
import { useSession } from '../session'

const path = 'status/silent_senders'
const refresh = 15_000 // ms
const maxListed = 5

interface Sender { id: string, labels: Labels, credential?: string, targets: number, since: string, until: string, readOnly?: boolean }

/** The senders and the number of targets that have stopped without stale markers. */
export interface Silent { senders: Sender[], targets: number }

export const useSilent = (): Polled<Silent> => usePolled<Silent>(path, {}, refresh)

const selectorOf = (labels: Labels): string => `{${Object.entries(labels).map(([name, value]) => matcher(name, '=', value)).join(', ')}}`

/** Formats the labels as in the summary of the alert. */
const nameOf = (labels: Labels): string => `{${Object.entries(labels).map(([name, value]) => `${name}=${JSON.stringify(value)}`).join(', ')}}`

/** Lists the silent senders, and lets an editor dismiss one that was removed on purpose. */
export function SilentSenders({ of }: { of: Polled<Silent> }): JSX.Element | null {
  const [showsAll, showAll] = useState(false)
  const action = useAction(of)
  const senders = of.data?.senders ?? []
  if (senders.length === 0) return null

  return <section class="silent-senders" aria-label="Silent senders">
    <div class="section-head">
      <h2>Silent senders</h2>
      {!showsAll && senders.length > maxListed && <button onClick={() => showAll(true)}>Show all {senders.length.toLocaleString('en')}</button>}
    </div>
    <PollStatus on={of} />
    {senders.slice(0, showsAll ? undefined : maxListed).map(s => <Row key={s.id} sender={s} action={action} />)}
    <ActionStatus of={action} />
  </section>
}

function Row({ sender, action }: { sender: Sender, action: Action }): JSX.Element {
  const session = useSession()
  const selector = selectorOf(sender.labels)
  const name = selector === '{}' ? 'without external labels' : nameOf(sender.labels)
  const question = `Dismiss the sender ${name}? Do so only if it was removed on purpose. Its alert then resolves, instead of firing until ${time(Date.parse(sender.until) / 1000)}.`

  return <div>
    <a href={graphOf(`count(up${selector})`)}>{selector === '{}' ? `A sender ${name}` : <code>{name}</code>}</a>
    {sender.credential !== undefined && <i> with the credential {sender.credential}</i>}
    {' '}has not reported its {plural(sender.targets, 'target')} since <Since t={Date.parse(sender.since) / 1000} />.{' '}
    {session.may('editor') && sender.readOnly !== true &&
      <ActionButton action={action} work={() => session.server.change('DELETE', `${path}?sender=${sender.id}`)} confirm={question}>Dismiss sender</ActionButton>}
  </div>
}
