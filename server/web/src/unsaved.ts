import { tabData } from './userdata'

const prefix = 'draft '

interface Entry { draft: unknown, changed: boolean }

const entryOf = (key: string): Entry | null => tabData.read(prefix + key) as Entry | null

const draftKeys = (): string[] => tabData.keys().filter(key => key.startsWith(prefix)).map(key => key.slice(prefix.length))

/** Returns the draft that keepDraft has stored under a key, or null. It must not be modified. */
export const readDraft = (key: string): unknown => entryOf(key)?.draft ?? null

/** Returns the drafts whose keys start with a text. */
export const listDrafts = (start: string): { key: string, draft: unknown }[] =>
  draftKeys().filter(key => key.startsWith(start)).sort().map(key => ({ key, draft: readDraft(key) }))

/**
 * Stores unsaved work for this tab and its user, or deletes it if draft is null. It survives a reload, a visit to another view and
 * an expired session. While any draft exists, the browser asks before it closes the tab. Pass changed = false for a draft that
 * still equals what is saved, which needs no warning.
 */
export function keepDraft(key: string, draft: object | null, changed = true): void {
  tabData.write(prefix + key, draft && { draft, changed })
}

export const hasUnsavedWork = (): boolean => draftKeys().some(key => entryOf(key)?.changed)

/** Makes the browser ask before it leaves a page that has unsaved work, even if the editor is no longer open. */
export function warnAboutUnsavedWork(): void {
  addEventListener('beforeunload', e => {
    if (hasUnsavedWork()) e.preventDefault()
  })
}
