import type { JSX } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { ActionButton, type Action } from '../action'
import type { Session } from '../session'
import { keepDraft, readDraft } from '../unsaved'

/** Returns the start of the keys of one kind of draft. A user who is in several teams has separate drafts in each. */
export const draftPrefix = ({ team, scope }: Session, kind: string): string => `${kind} ${JSON.stringify([team, scope])} `

/** The contents of a form. Its functions use the latest contents, even after a slow request or after the form has closed. */
export interface FormDraft<T> {
  value: T
  isChanged: boolean // the value differs from the initial one
  isRestored: boolean // the changes are from before the form was opened
  latest: () => T
  change: (apply: (value: T) => T) => void
  discard: () => void
  editsSince: (sent: T) => T | null // the latest contents, if the user has changed them during a request
  isOpen: () => boolean // a request that finishes late must not navigate
}

/** Keeps the contents of a form as a draft while they differ from the initial ones, whose identity must be stable. */
export function useFormDraft<T extends object>(key: string, initial: T): FormDraft<T> {
  const [, redraw] = useState(0)
  const stored = (): T | null => readDraft(key) as T | null
  const [isRestored, setRestored] = useState(() => stored() !== null)
  const isOpen = useRef(true)
  useLayoutEffect(() => () => { isOpen.current = false }, [])

  const latest = (): T => stored() ?? initial
  const keep = (value: T): void => {
    const isChanged = JSON.stringify(value) !== JSON.stringify(initial)
    keepDraft(key, isChanged ? value : null)
    if (!isChanged) setRestored(false)
    redraw(n => n + 1)
  }
  return {
    value: latest(),
    isChanged: stored() !== null,
    isRestored,
    latest,
    change: apply => keep(apply(latest())),
    discard: () => keep(initial),
    editsSince: sent => {
      const current = isOpen.current ? latest() : stored()
      return current === sent ? null : current
    },
    isOpen: () => isOpen.current,
  }
}

/** Closes a form and deletes its draft. It asks first if there are changes. */
export function CloseButton<T>({ action, form, done, text = 'Cancel' }: { action: Action, form: FormDraft<T>, done: () => void, text?: string }): JSX.Element {
  const close = (): void => {
    form.discard()
    done()
  }
  return <ActionButton action={action} work={close} class="quiet" confirm={form.isChanged ? 'Discard your unsaved changes? This cannot be undone.' : undefined}>
    {form.isChanged ? 'Discard changes' : text}
  </ActionButton>
}

/** Lists drafts whose editor is closed. Someone else may have deleted the original, so this can be the only way to them. */
export function DraftList({ drafts }: { drafts: { key: string, name: string, open: () => void }[] }): JSX.Element {
  return <>{drafts.map(({ key, name, open }) => <p key={key} class="note long other-draft">
    You have an unsaved draft of <b>{name}</b>. <button type="button" onClick={open}>Open draft</button>
  </p>)}</>
}
