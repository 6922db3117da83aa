import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { draftOf, edited, keep, rebased, type Draft } from './drafts'

const maxUndo = 100

/** A draft with its undo history. undo and redo are undefined if there is no such step. */
export interface Editing {
  draft: Draft | null
  reset: (draft: Draft | null) => void // starts editing, or ends it with null
  edit: (change: (d: Draft) => void) => void
  rebase: (saved: Draft) => Draft | null // continues from a saved version, and returns the current draft
  undo: (() => void) | undefined
  redo: (() => void) | undefined
}

interface History { past: Draft[], draft: Draft | null, future: Draft[] }

/** Holds the draft of a dashboard. Ctrl-Z and Ctrl-Shift-Z undo and redo, except in text fields, which have their own history. */
export function useDraft(id: string, team: string): Editing {
  const [state, setState] = useState((): History => ({ past: [], draft: draftOf(id, team), future: [] }))
  const { past, draft, future } = state

  // A save completes long after the render in which it has started.
  const current = useRef(state)
  const move = (to: History): void => {
    current.current = to
    keep(id, team, to.draft)
    setState(to)
  }

  const edit = (change: (d: Draft) => void): void => {
    const before = current.current
    if (!before.draft) return
    const next = edited(before.draft, change)
    if (next !== before.draft) move({ past: [...before.past, before.draft].slice(-maxUndo), draft: next, future: [] })
  }

  const rebase = (saved: Draft): Draft | null => {
    const before = current.current
    const stored = draftOf(id, team) // The user may have left this editor, and continued in another.
    const next = stored && rebased(stored, saved)
    move({ past: before.past.map(d => rebased(d, saved)), draft: next, future: before.future.map(d => rebased(d, saved)) })
    return next
  }

  const editing: Editing = {
    draft, edit, rebase,
    reset: next => move({ past: [], draft: next, future: [] }),
    undo: draft && past.length > 0 ? () => move({ past: past.slice(0, -1), draft: past.at(-1) ?? draft, future: [draft, ...future] }) : undefined,
    redo: draft && future.length > 0 ? () => move({ past: [...past, draft], draft: future[0] ?? draft, future: future.slice(1) }) : undefined,
  }

  // An abandoned draft without changes would hide the newer versions that others save.
  useLayoutEffect(() => () => {
    const left = draftOf(id, team)
    if (left?.untouched && left.version !== '' && !left.restores) keep(id, team, null)
  }, [])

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
