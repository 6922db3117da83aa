import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { seconds, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { useSettled } from '../settled'
import { Backtest } from './ruleform'
import { saveGroup, type RuleGroup, type Stored } from './stored'

type Rule = RuleGroup['rules'][number]

/** Edits one rule of a stored group. Saving an earlier version of the rule restores it. */
export function RuleEditor({ stored, rule, done }: { stored: Stored & { id: string }, rule: Rule, done: () => void }): JSX.Element {
  const { server } = useSession()
  const [draft, set] = useState(rule)
  const [error, setError] = useState('')
  const fail = (e: unknown): void => setError(errorMessage(e))
  const { id, team, group } = stored
  const history = usePolled<{ versions: { version: string, saved: number, author?: string }[] }>('rule_group_versions', { id, team }, 0)
  const expr = useSettled(draft.expr)
  const pending = draft.for ? seconds(draft.for) : 0
  const name = rule.alert ?? rule.record
  const load = async (version: string): Promise<void> => {
    const earlier = await server.ask('rule_group_versions', { id, team, version }) as { stored: Stored }
    const named = (g: RuleGroup): Rule[] => g.rules.filter(r => (r.alert ?? r.record) === name)
    const found = named(earlier.stored.group)[named(group).indexOf(rule)]
    setError(found ? '' : 'That version does not have this rule.')
    if (found) set(found)
  }
  const save = (e: Event): void => {
    e.preventDefault()
    const rules = group.rules.map(r => ({ ...r === rule ? draft : r, paused: r.paused === true }))
    saveGroup(server, { ...stored, group: { ...group, rules } }).then(done, fail)
  }
  return <form class="subscribe rule-form" aria-label="Edit rule" onSubmit={save}>
    <b class="long">Edit {name}</b>
    <label class="long">Expression <textarea name="query" autofocus required style={{ flex: 1 }} value={draft.expr} onInput={e => set({ ...draft, expr: e.currentTarget.value })} /></label>
    {rule.alert && <label>Pending period <input size={6} value={draft.for ?? ''} onInput={e => set({ ...draft, for: e.currentTarget.value })} /></label>}
    {(['labels', 'annotations'] as const).flatMap(key => Object.entries(draft[key] ?? {}).map(([n, value]) => !value.includes('\n') &&
      <label key={key + n} class="long">{n} <input value={value} onInput={e => set({ ...draft, [key]: { ...draft[key], [n]: e.currentTarget.value } })} /></label>))}
    {rule.alert && pending !== null && expr !== '' && <Backtest key={expr} expr={expr} pending={pending} />}
    <PollStatus on={history} />
    {history.data?.versions.map(v => <button key={v.version} type="button" class="quiet" onClick={() => void load(v.version).catch(fail)}>Load version of {time(v.saved)}{v.author && ` by ${v.author}`}</button>)}
    <p class="long"><button>Save rule</button> <button type="button" class="quiet" onClick={done}>Cancel</button></p>
    {error !== '' && <p class="error long" role="alert">{error}</p>}
  </form>
}
