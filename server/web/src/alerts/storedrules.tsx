import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { PollStatus, usePolled } from '../polled'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { RuleEditor } from './ruleeditor'
import { deleteGroup, saveGroup, type Stored } from './stored'

interface Listed extends Stored { id: string }

/** The stored groups, and the changes that the rule list offers for them. */
export function useStoredRules(changed: () => void): { status: JSX.Element, actions: (origin: { team: string, id: string }, index: number, name: string) => JSX.Element | null } {
  const session = useSession()
  const polled = usePolled<{ groups: Listed[] }>('rule_groups', {}, 30_000)
  const [error, fail] = useState('')
  const [editing, edit] = useState<{ Editor: typeof RuleEditor, stored: Listed, rule: Stored['group']['rules'][number] } | null>(null)
  const groups = polled.data?.groups ?? []
  const run = (change: Promise<unknown>): void => {
    fail('')
    change.catch((e: unknown) => fail(errorMessage(e))).finally(() => { polled.again(); changed() })
  }
  const buttons = (s: Listed, rule: Stored['group']['rules'][number]): JSX.Element => {
    const save = (rules: Stored['group']['rules']): Promise<unknown> => saveGroup(session.server, { ...s, group: { ...s.group, rules } })
    const others = s.group.rules.filter(r => r !== rule)
    return <>
      <button onClick={() => run(import('./ruleeditor').then(m => { edit({ Editor: m.RuleEditor, stored: s, rule }); scrollTo(0, 0) }))}>Edit</button>{' '}
      <button onClick={() => run(save(s.group.rules.map(r => ({ ...r, paused: (r.paused === true) !== (r === rule) }))))}>{rule.paused ? 'Resume' : 'Pause'}</button>{' '}
      <button class="danger" onClick={() => run(others.length > 0 ? save(others.map(r => ({ ...r, paused: r.paused === true }))) : deleteGroup(session.server, s))}>Delete rule</button>
    </>
  }
  return {
    status: <>
      <PollStatus on={polled} />
      {editing && <editing.Editor key={JSON.stringify([editing.stored.id, editing.rule])} stored={editing.stored} rule={editing.rule} done={() => { edit(null); polled.again(); changed() }} />}
      {error !== '' && <p class="error" role="alert">{error}</p>}
      {groups.flatMap(s => s.group.rules.map((r, i) => r.paused && <p key={`${s.team} ${s.id} ${i}`} class="note paused">
        <b>{r.alert ?? r.record}</b> in {s.namespace} / {s.group.name} is paused. {session.mayStore && buttons(s, r)}
      </p>))}
    </>,
    actions: ({ team, id }, index, name) => { // index counts only the rules that are evaluated
      const s = groups.find(g => g.team === team && g.id === id)
      const rule = s?.group.rules.filter(r => !r.paused)[index]
      return s && rule && (rule.alert ?? rule.record) === name && session.mayStore ? <p>{buttons(s, rule)}</p> : null
    },
  }
}
