import { useEffect, useRef, useState } from 'preact/hooks'
import { draftOf, keep, type Draft } from './drafts'

const maxUndo = 100

/** A draft with its undo history. undo and redo are undefined if there is no such step. */
export interface Editing {
  draft: Draft | null
  edit: (d: Draft | null) => void // null ends editing
  undo: (() => void) | undefined
  redo: (() => void) | undefined
}

/** Holds the draft of a dashboard. Ctrl-Z and Ctrl-Shift-Z undo and redo, except in text fields, which have their own history. */
export function useDraft(id: string, team: string): Editing {
  const [state, setState] = useState(() => ({ past: [] as Draft[], draft: draftOf(id, team), future: [] as Draft[] }))
  const { past, draft, future } = state
  const move = (to: typeof state): void => {
    keep(id, team, to.draft)
    setState(to)
  }
  const editing: Editing = {
    draft,
    edit: next => {
      if (JSON.stringify(next) !== JSON.stringify(draft)) move({ past: next && draft ? [...past, draft].slice(-maxUndo) : [], draft: next, future: [] })
    },
    undo: draft && past.length > 0 ? () => move({ past: past.slice(0, -1), draft: past.at(-1) ?? draft, future: [draft, ...future] }) : undefined,
    redo: draft && future.length > 0 ? () => move({ past: [...past, draft], draft: future[0] ?? draft, future: future.slice(1) }) : undefined,
  }
  const latest = useRef(editing)
  latest.current = editing
  useEffect(() => {
    const keys = (e: KeyboardEvent): void => {
      if (!(e.ctrlKey || e.metaKey) || e.key.toLowerCase() !== 'z' || document.activeElement?.matches('input:not([type=checkbox]), textarea, [contenteditable]')) return
      e.preventDefault()
      latest.current[e.shiftKey ? 'redo' : 'undo']?.()
    }
    addEventListener('keydown', keys)
    return () => removeEventListener('keydown', keys)
  }, [])
  return editing
}
