import { duration } from '../format'
import { manualLink } from '../manual'
import type { Problem } from './status'

/** The state of the object store. The maps are by node name, and are empty if the feature is disabled. */
export interface ObjectStoreHealth {
  age: ReadonlyMap<string, number> // of the recovery point, in seconds
  restorable: ReadonlyMap<string, number>
  failing: ReadonlyMap<string, number>
  node: string // the connected node
  notifications: string[] // of the connected node; only these contain error messages
}

const maxAge = 300 // seconds, as in the alert StrandlineBackupBehind
const prefix = 'Object store: '

const oldest = (h: ObjectStoreHealth): number => Math.round(Math.max(0, ...h.age.values()))
const incomplete = (h: ObjectStoreHealth): boolean => [...h.restorable.values()].includes(0)

/** Describes the recovery point of the continuous backup, or returns "" if there is no such backup. */
export function backupSummary(h: ObjectStoreHealth): string {
  if (h.age.size === 0) return ''
  if (incomplete(h)) return 'Continuous backup: there is no backup that can be restored.'
  return oldest(h) === 0 ? 'Continuous backup: up to date.' : `Continuous backup: the recovery point is ${duration(oldest(h))} old.`
}

export function objectStoreProblems(h: ObjectStoreHealth): Problem[] {
  const manual = manualLink('backup', 'continuous-backup')
  const found: Problem[] = h.notifications.filter(text => text.startsWith(prefix)).map(what => ({ what, remedy: '', manual }))
  for (const [node, failing] of h.failing) {
    if (failing > 0 && node !== h.node) found.push({ what: `Uploads from ${node} to the object store are failing.`, remedy: 'Its server log shows the error. To test its access, run:', command: 'strandline check config --test-object-store FILE' })
  }
  if (oldest(h) > maxAge) {
    found.push({ what: incomplete(h) ? 'The object store has no backup that can be restored.' : 'The continuous backup is behind, so a restore would lose recent data.', remedy: 'Uploads continue automatically.', manual })
  }
  return found
}
