import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { RuleEditor } from './ruleeditor'
import type { Rule } from './rules'
import { nameOf, readVersion, saveGroup, type Listed, type Stored, type StoredRule, type Version } from './stored'

interface StoredRules {
  status: JSX.Element // the editor, and the rules that are not evaluated
  deleted: JSX.Element | false
  actions: (origin: { team: string, id: string }, index: number, shown: Rule) => JSX.Element | null // index counts only the rules that are evaluated
}

/** The stored groups, and the changes that the rule list offers for them. */
export function useStoredRules(changed: () => void): StoredRules {
  const { server, team, mayStore } = useSession()
  const polled = usePolled<{ groups: Listed[] }>('rule_groups', {}, 30_000)
  const deleted = usePolled<{ versions: Version[] }>(mayStore ? 'rule_group_versions' : '', {}, 30_000)
  const [state, set] = useState<{ busy?: boolean, outdated?: unknown, error?: string, undo?: { name: string, stored: Stored } }>({})
  const [editing, edit] = useState<{ Editor: typeof RuleEditor, stored: Listed, rule: StoredRule } | null>(null)
  const groups = polled.data?.groups ?? []
  const refresh = (): void => {
    set(s => ({ ...s, busy: false, outdated: polled.data })) // a change based on this list would conflict
    for (const reload of [polled.again, deleted.again, changed]) reload()
  }
  const run = (change: Promise<unknown>): void => {
    set({ busy: true })
    change.catch((e: unknown) => set({ error: errorMessage(e) })).finally(refresh)
  }
  const button = (text: string, change: () => Promise<unknown>, style = ''): JSX.Element => <><button class={style} disabled={state.busy === true || state.outdated === polled.data} onClick={() => run(change())}>{text}</button>{' '}</>
  const buttons = (s: Listed, rule: StoredRule): JSX.Element | false => mayStore && <>
    {button('Edit', () => import('./ruleeditor').then(m => edit({ Editor: m.RuleEditor, stored: s, rule })))}
    {button(rule.paused ? 'Resume' : 'Pause', () => saveGroup(server, s, s.group.rules.map(r => r === rule ? { ...r, paused: !r.paused } : r)))}
    {button('Delete rule', () => saveGroup(server, s, s.group.rules.filter(r => r !== rule)).then(version => set({ undo: { name: nameOf(rule), stored: { ...s, version } } })), 'danger')}
  </>
  const { undo, error } = state
  const versions = deleted.data?.versions ?? []
  return {
    status: <>
      <PollStatus on={polled} />
      {editing && <editing.Editor key={JSON.stringify([editing.stored.id, editing.rule])} stored={editing.stored} rule={editing.rule} done={() => { edit(null); refresh() }} />}
      {error && <p class="error" role="alert">{error}</p>}
      {undo && <p class="undo" role="status">Deleted <b>{undo.name}</b>. {button('Undo', () => saveGroup(server, undo.stored))}</p>}
      {groups.flatMap(s => s.group.rules.map((r, i) => (r.paused === true || s.error) && <p key={`${s.team} ${s.id} ${i}`} class="note stopped">
        <b>{nameOf(r)}</b> in {s.namespace} / {s.group.name} {s.error ? <span class="error">is not evaluated: {s.error}</span> : 'is paused.'} {buttons(s, r)}
      </p>))}
    </>,
    deleted: versions.length > 0 && <details class="deleted">
      <summary>Deleted groups ({versions.length})</summary>
      {versions.slice(0, 200).map(v => <p key={v.id}>
        <b>{v.id.split('/').map(decodeURIComponent).join(' / ')}</b>, deleted {time(v.replaced)}{' '}
        {button('Restore', () => readVersion(server, team, v).then(s => saveGroup(server, { ...s, version: '0' })))}
      </p>)}
    </details>,
    actions: (origin, index, shown) => {
      const s = groups.find(g => g.team === origin.team && g.id === origin.id)
      const rule = s?.group.rules.filter(r => !r.paused)[index]
      // The two lists are polled separately, and several rules can have the same name.
      if (!s || !rule || nameOf(rule) !== shown.name || Object.entries(rule.labels ?? {}).some(([name, value]) => (shown.labels?.[name] ?? '') !== value)) return null
      return <p>{buttons(s, rule)}{s.author && <span class="note">Saved by {s.author}. {s.scope && <>Reads and writes only <code>{s.scope}</code></>}</span>}</p>
    },
  }
}
