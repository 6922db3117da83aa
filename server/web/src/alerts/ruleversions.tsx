import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { plural, time } from '../format'
import { PollStatus, usePolled } from '../polled'
import { errorMessage } from '../server'
import { useSession } from '../session'
import type { Target } from './saverule'
import { nameOf, occurrenceOf, ownerParams, readVersion, saveGroup, type Stored, type StoredRule, type Version } from './stored'

interface Props {
  target: Target
  load: (rule: StoredRule) => void // puts a version of the rule in the editor
  replaced: () => void // called after the whole group has been replaced
}

/** Loads an earlier version of a stored rule, or restores that version of its whole group. */
export function RuleVersions({ target: { stored, rule }, load, replaced }: Props): JSX.Element {
  const { server } = useSession()
  const history = usePolled<{ versions: Version[] }>('rule_group_versions', { id: stored.id, ...ownerParams(stored) }, 0)
  const versions = history.data?.versions ?? []
  const [earlier, setEarlier] = useState<Stored | null>(null)
  const [replacing, setReplacing] = useState(false)
  const [error, setError] = useState('')
  const fail = (e: unknown): void => setError(errorMessage(e))
  const select = async (version: Version | undefined): Promise<void> => {
    const loaded = version ? await readVersion(server, stored, version) : null
    const found = (loaded ?? stored).group.rules.filter(r => nameOf(r) === nameOf(rule))[occurrenceOf(stored, rule)]
    setEarlier(loaded)
    setError(found ? '' : 'That version does not have this rule.')
    if (found) load({ ...found, paused: rule.paused === true })
  }
  const replace = ({ group }: Stored): void => {
    setReplacing(true)
    saveGroup(server, { ...stored, group }).then(replaced, fail).finally(() => setReplacing(false))
  }
  return <>
    {versions.length > 0 && <label>Start from <select name="version" onChange={e => void select(versions[e.currentTarget.selectedIndex - 1]).catch(fail)}>
      <option>the current version</option>
      {versions.map(v => <option key={v.version}>the version of {time(v.saved)}{v.author && ` by ${v.author}`}</option>)}
    </select></label>}
    {earlier && <button type="button" disabled={replacing} title={earlier.group.rules.map(nameOf).join(', ')} onClick={() => replace(earlier)}>
      Replace the group with that version ({plural(earlier.group.rules.length, 'rule')})
    </button>}
    <PollStatus on={history} />
    {error !== '' && <p class="error long" role="alert">{error}</p>}
  </>
}
