import { Fragment, type JSX } from 'preact'
import { useState } from 'preact/hooks'
import { ActionButton, ActionError, ActionStatus, useAction, type Undoable, type Work } from '../action'
import { restoreFocus } from '../focus'
import { plural, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { useSession } from '../session'
import { readDraft } from '../unsaved'
import { DraftList } from './formdraft'
import { OwnerBadge } from './owner'
import { RuleEditor } from './ruleeditor'
import { ruleDrafts, ruleKey, type Source } from './ruleform'
import type { Rule } from './rules'
import { isOutdated, nameOf, ownerText, readVersion, saveGroup, type Listed, type Owner, type Stored, type StoredRule, type Version } from './stored'

type Origin = Owner & { id: string }

const keyOf = ({ team, tenant = '', id }: Origin): string => JSON.stringify([team, tenant, id])

interface StoredRules {
  status: JSX.Element // the editor, and the rules that are not evaluated
  deleted: JSX.Element | false
  find: (origin: Origin) => Listed | undefined
  actions: (origin: Origin, index: number, shown: Rule) => JSX.Element | null // index counts only the rules that are evaluated
}

/** The stored groups, and the changes that the rule list offers for them. isCreating means that the page has an editor for a new alert. */
export function useStoredRules(changed: () => void, isCreating: boolean): StoredRules {
  const session = useSession()
  const { server, mayStore } = session
  const polled = usePolled<{ groups: Listed[] }>('rule_groups', {}, 30_000)
  const deleted = usePolled<{ versions: Version[] }>(mayStore ? 'rule_group_versions' : '', {}, 30_000)
  const [editing, edit] = useState<Source | null>(null)
  const groups = polled.data?.groups ?? []
  const action = useAction({
    ...polled,
    again: () => {
      for (const reload of [polled.again, deleted.again, changed]) reload()
    },
  })

  const save = async (s: Stored, rules?: StoredRule[]): Promise<string> => {
    try {
      return await saveGroup(server, s, rules)
    } catch (e) {
      throw isOutdated(e) ? new ActionError(`Someone else has changed or deleted the group ${s.group.name}, so your change was not made. Check the reloaded list, and try again.`) : e
    }
  }
  const remove = async (s: Listed, name: string, remaining: StoredRule[]): Promise<Undoable> => {
    const version = await save(s, remaining)
    return { text: `Deleted ${name}.`, undo: () => save({ ...s, version }) }
  }

  const button = (text: string, work: Work, style = ''): JSX.Element => <><ActionButton action={action} work={work} class={style}>{text}</ActionButton>{' '}</>
  // The next rule takes the place of a deleted one. Without the key, it would inherit the focused button, and a second Enter.
  const buttons = (s: Listed, rule: StoredRule): JSX.Element | false => mayStore && !s.readOnly && <Fragment key={JSON.stringify([nameOf(rule), rule.expr, rule.labels])}>
    <button disabled={action.running !== null} onClick={() => edit({ stored: s, rule })}>Edit{readDraft(ruleKey(session, { stored: s, rule })) !== null && ' (unsaved draft)'}</button>{' '}
    {button(rule.paused ? 'Resume' : 'Pause', () => save(s, s.group.rules.map(r => r === rule ? { ...r, paused: !r.paused } : r)))}
    {button('Delete rule', () => remove(s, nameOf(rule), s.group.rules.filter(r => r !== rule)), 'danger')}
  </Fragment>
  const deleteGroup = (s: Listed): JSX.Element | false => mayStore && !s.readOnly && button(`Delete group and ${plural(s.group.rules.length, 'rule')}`, () => remove(s, s.group.name, []), 'danger')
  const location = (s: Listed): string => {
    const owner = ownerText(s, session)
    return `${s.namespace} / ${s.group.name}${owner && ` (${owner})`}`
  }
  const suspended = (s: Listed): JSX.Element => <div key={keyOf(s)} class="note stopped">
    <p><b>{location(s)}</b> <span class="error">is not evaluated: {s.error}</span> {deleteGroup(s)}</p>
    <details><summary>Rules ({s.group.rules.length})</summary>{s.group.rules.map((r, i) => <p key={i}><b>{nameOf(r)}</b> {buttons(s, r)}</p>)}</details>
  </div>
  const paused = (s: Listed): (JSX.Element | undefined | false)[] => s.group.rules.map((r, i) => r.paused && <p key={`${keyOf(s)} ${i}`} class="note stopped">
    <b>{nameOf(r)}</b> in {location(s)} is paused. {buttons(s, r)}
  </p>)
  const byKey = new Map(groups.map(g => [keyOf(g), g]))
  const find = (origin: Origin): Listed | undefined => byKey.get(keyOf(origin))
  const closeEditor = (): void => {
    restoreFocus('.row[aria-expanded=true], .stopped button')
    edit(null)
    action.run(() => undefined) // reloads the lists, because a change based on the old ones would conflict
  }
  const versions = deleted.data?.versions ?? []
  return {
    status: <>
      <PollStatus on={polled} />
      {editing !== null && <RuleEditor key={ruleKey(session, editing)} source={editing} done={closeEditor} />}
      {editing === null && !isCreating && <DraftList drafts={ruleDrafts(session).map(d => ({ ...d, open: () => edit(d.source) }))} />}
      <ActionStatus of={action} />
      {groups.map(s => s.error ? suspended(s) : paused(s))}
    </>,
    deleted: versions.length > 0 && <details class="deleted">
      <summary>Deleted groups ({versions.length})</summary>
      {versions.slice(0, 200).map(v => <p key={keyOf(v)}>
        <b>{v.id.split('/').map(decodeURIComponent).join(' / ')}</b> <OwnerBadge of={v} /> deleted {time(v.replaced)}{' '}
        {button('Restore', () => readVersion(server, v, v).then(s => save({ ...s, version: '0' })))}
      </p>)}
    </details>,
    find,
    actions: (origin, index, shown) => {
      const s = find(origin)
      const rule = s?.group.rules.filter(r => !r.paused)[index]
      // The two lists are polled separately, and several rules can have the same name.
      if (!s || !rule || nameOf(rule) !== shown.name || Object.entries(rule.labels ?? {}).some(([name, value]) => (shown.labels?.[name] ?? '') !== value)) return null
      return <>
        <p>{buttons(s, rule)}{s.group.rules.length > 1 && deleteGroup(s)}</p>
        {mayStore && !s.readOnly && rule.webhook && shown.state === 'firing' && <p class="note">
          If you pause or delete this rule while it is firing, its webhook receives no resolution. Close the alerts in the receiver.
        </p>}
        <p class="note">
          {s.team !== '' && `Owned by team ${session.teamName(s.team)}. `}{s.author && `Last saved by ${s.author}. `}{s.scope && <>Reads only <code>{s.scope}</code>. </>}
          {s.readOnly && 'You cannot change it, because it reads series outside your scope.'}
        </p>
      </>
    },
  }
}
