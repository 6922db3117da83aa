import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { plural, seconds, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { useSettled } from '../settled'
import { Backtest } from './ruleform'
import { nameOf, ownerParams, ownerText, readVersion, saveGroup, type Listed, type Stored, type StoredRule, type Version } from './stored'

type Pairs = [string, string][]
interface Draft { rule: StoredRule, labels: Pairs, annotations: Pairs }

const draftOf = (rule: StoredRule): Draft => ({ rule, labels: Object.entries(rule.labels ?? {}), annotations: Object.entries(rule.annotations ?? {}) })
const filled = (pairs: Pairs): Pairs => pairs.filter(([name, value]) => name + value !== '')

/** Edits one rule of a stored group, and restores earlier versions of the rule or the group. */
export function RuleEditor({ stored, rule, done }: { stored: Listed, rule: StoredRule, done: () => void }): JSX.Element {
  const { server, team } = useSession()
  const [draft, set] = useState(draftOf(rule))
  const [earlier, setEarlier] = useState<Stored | null>(null)
  const [error, setError] = useState('')
  const first = useRef<HTMLTextAreaElement>(null)
  useEffect(() => first.current?.focus(), [])
  const fail = (e: unknown): void => setError(errorMessage(e))
  const change = (fields: Partial<StoredRule>): void => set({ ...draft, rule: { ...draft.rule, ...fields } })
  const { id, group } = stored
  const owner = ownerText(stored, team)
  const history = usePolled<{ versions: Version[] }>('rule_group_versions', { id, ...ownerParams(stored) }, 0)
  const versions = history.data?.versions ?? []
  const expr = useSettled(draft.rule.expr)
  const pending = draft.rule.for ? seconds(draft.rule.for) : 0
  const load = async (version: Version | undefined): Promise<void> => {
    const loaded = version ? await readVersion(server, stored, version) : null
    const named = (s: Stored): StoredRule[] => s.group.rules.filter(r => nameOf(r) === nameOf(rule))
    const found = named(loaded ?? stored)[named(stored).indexOf(rule)]
    setEarlier(loaded)
    setError(found ? '' : 'That version does not have this rule.')
    if (found) set(draftOf({ ...found, paused: rule.paused === true }))
  }
  const save = (e: Event): void => {
    e.preventDefault()
    const [labels, annotations] = [filled(draft.labels), filled(draft.annotations)]
    const edited = { ...draft.rule, labels: Object.fromEntries(labels), annotations: Object.fromEntries(annotations) }
    if (Object.keys(edited.labels).length < labels.length || Object.keys(edited.annotations).length < annotations.length) setError('Enter each label and annotation only once.')
    else saveGroup(server, stored, group.rules.map(r => r === rule ? edited : r)).then(done, fail)
  }
  return <form class="subscribe rule-form" aria-label="Edit rule" onSubmit={save}>
    <p class="long"><b>Edit {nameOf(rule)}</b> <span class="note">in {stored.namespace} / {group.name}{owner && ` (${owner})`}</span></p>
    <label class="long">Expression <textarea name="query" ref={first} required value={draft.rule.expr} onInput={e => change({ expr: e.currentTarget.value })} /></label>
    <label>Name <input name="name" required value={nameOf(draft.rule)} onInput={e => change({ [rule.alert ? 'alert' : 'record']: e.currentTarget.value })} /></label>
    {rule.alert && <label>Pending period <input size={6} value={draft.rule.for ?? ''} onInput={e => change({ for: e.currentTarget.value })} /></label>}
    {versions.length > 0 && <label>Start from <select name="version" onChange={e => void load(versions[e.currentTarget.selectedIndex - 1]).catch(fail)}>
      <option>the current version</option>
      {versions.map(v => <option key={v.version}>the version of {time(v.saved)}{v.author && ` by ${v.author}`}</option>)}
    </select></label>}
    <PairFields what="Label" pairs={draft.labels} set={labels => set({ ...draft, labels })} />
    {rule.alert && <PairFields what="Annotation" pairs={draft.annotations} set={annotations => set({ ...draft, annotations })} />}
    {pending === null ? <p class="error long" role="alert">Enter a pending period such as 30s, 5m or 1h.</p> : rule.alert && expr !== '' && <Backtest key={expr} expr={expr} pending={pending} />}
    <PollStatus on={history} />
    <p class="long">
      <button>Save rule</button>{' '}
      {earlier && <button type="button" title={earlier.group.rules.map(nameOf).join(', ')} onClick={() => void saveGroup(server, { ...stored, group: earlier.group }).then(done, fail)}>
        Replace the group with that version ({plural(earlier.group.rules.length, 'rule')})
      </button>}{' '}
      <button type="button" class="quiet" onClick={done}>Cancel</button>
    </p>
    {error !== '' && <p class="error long" role="alert">{error}</p>}
  </form>
}

/** Fields for names and values, with an empty pair at the end. */
function PairFields({ what, pairs, set }: { what: string, pairs: Pairs, set: (pairs: Pairs) => void }): JSX.Element {
  const all: Pairs = pairs.at(-1)?.join('') === '' ? pairs : [...pairs, ['', '']]
  const change = (i: number, pair: [string, string]): void => set(all.map((p, j) => j === i ? pair : p))
  return <>{all.map(([name, value], i) => <div key={i} class="long pair">
    <span>{i === 0 && `${what}s`}</span>
    <input aria-label={`${what} name`} placeholder={`New ${what.toLowerCase()}`} value={name} onInput={e => change(i, [e.currentTarget.value, value])} />
    <textarea aria-label={`${what} value`} placeholder="Value" rows={Math.min(value.split('\n').length, 6)} value={value} onInput={e => change(i, [name, e.currentTarget.value])} />
  </div>)}</>
}
