import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { ActionButton, ActionError, type Action, type Undoable } from '../action'
import { plural, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { useSession } from '../session'
import type { Target } from './saverule'
import { nameOf, occurrenceOf, ownerParams, readVersion, saveGroup, type Stored, type StoredRule, type Version } from './stored'

interface Props {
  target: Target
  action: Action
  load: (rule: StoredRule) => Undoable | null // puts a version of the rule in the editor
  replaced: () => void // called after the whole group has been replaced
}

/** Loads an earlier version of a stored rule, or restores that version of its whole group. */
export function RuleVersions({ target: { stored, rule }, action, load, replaced }: Props): JSX.Element {
  const { server } = useSession()
  const history = usePolled<{ versions: Version[] }>('rule_group_versions', { id: stored.id, ...ownerParams(stored) }, 0)
  const versions = history.data?.versions ?? []
  const [earlier, setEarlier] = useState<Stored | null>(null)

  const select = async (version: Version | undefined): Promise<Undoable | null> => {
    const loaded = version ? await readVersion(server, stored, version) : null
    const found = (loaded ?? stored).group.rules.filter(r => nameOf(r) === nameOf(rule))[occurrenceOf(stored, rule)]
    setEarlier(loaded)
    if (!found) throw new ActionError('That version does not have this rule.')
    return load({ ...found, paused: rule.paused === true })
  }
  const replace = async ({ group }: Stored): Promise<void> => {
    await saveGroup(server, { ...stored, group })
    replaced()
  }

  // The selection stays enabled, so that it keeps the keyboard focus, but must not change during other work.
  const [selected, setSelected] = useState(0)
  const choose = (menu: HTMLSelectElement): void => {
    const index = menu.selectedIndex
    if (action.running !== null) {
      menu.selectedIndex = selected
      return
    }
    setSelected(index)
    action.run(() => select(versions[index - 1]), 'version')
  }
  return <>
    {versions.length > 0 && <label>Start from <select name="version" onChange={e => choose(e.currentTarget)}>
      <option>the current version</option>
      {versions.map(v => <option key={v.version}>the version of {time(v.saved)}{v.author && ` by ${v.author}`}</option>)}
    </select></label>}
    {earlier && <ActionButton action={action} work={() => replace(earlier)}
      confirm={`Replace the ${plural(stored.group.rules.length, 'rule')} of ${stored.group.name} with that version's ${earlier.group.rules.map(nameOf).join(', ')}? The current version stays in the history, but unsaved changes are discarded.`}>
      Replace the group with that version ({plural(earlier.group.rules.length, 'rule')})
    </ActionButton>}
    <PollStatus on={history} />
  </>
}
