const prefix = 'strandline draft '

interface Entry { draft: unknown, changed: boolean }

function read(storageKey: string): Entry | null {
  try {
    return JSON.parse(sessionStorage.getItem(storageKey) ?? 'null') as Entry | null
  } catch { // storage is disabled
    return null
  }
}

/** Returns the draft that keepDraft has stored under a key, or null. */
export const readDraft = (key: string): unknown => read(prefix + key)?.draft ?? null

/**
 * Stores unsaved work for this tab and its user, or deletes it if draft is null. It survives a reload and a visit to another view.
 * While any draft exists, the browser asks before it closes the tab. Pass changed = false for a draft that still equals what is
 * saved, which needs no warning.
 *
 *     const [form, setForm] = useState(() => readDraft('slo checkout') as Form | null ?? saved)
 *     keepDraft('slo checkout', edited) // on each edit
 *     keepDraft('slo checkout', null) // after Save or Discard
 */
export function keepDraft(key: string, draft: object | null, changed = true): void {
  try {
    if (draft) sessionStorage.setItem(prefix + key, JSON.stringify({ draft, changed }))
    else sessionStorage.removeItem(prefix + key)
  } catch { /* storage is disabled or full, so the draft lasts until its editor closes */ }
}

/** Makes the browser ask before it leaves a page that has unsaved work, even if the editor is no longer open. */
export function warnAboutUnsavedWork(): void {
  addEventListener('beforeunload', e => {
    if (Object.keys(sessionStorage).some(key => key.startsWith(prefix) && read(key)?.changed)) e.preventDefault()
  })
}
