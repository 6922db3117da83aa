import type { ComponentChildren, JSX } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Polled } from './polled'
import { errorMessage } from './server'
import { useSession } from './session'

/** The result of work that can be undone. text reports what happened, such as "Deleted Checkout." */
export interface Undoable { text: string, undo: Work }

/** Makes a change. It reports a failure by throwing, and offers Undo by returning an Undoable. It can be asynchronous. */
export type Work = () => unknown

/** Runs the changes of one form or list, one at a time. */
export interface Action {
  run: (work: Work, button?: string) => void // does nothing while other work is running
  running: string | null // the ID of the button whose work is running
  error: string // why the last work failed
  undoable: Undoable | null
  clear: () => void // removes the error and the offer to undo
}

type List = Pick<Polled<unknown>, 'data' | 'error' | 'again'>

interface Outcome { error: string, undoable: Undoable | null }

const noOutcome: Outcome = { error: '', undoable: null }
const submitButton = 'submit'

const isUndoable = (result: unknown): result is Undoable => typeof (result as Partial<Undoable> | null | undefined)?.undo === 'function'

/** An error whose message is written for the user, such as a reason why a form cannot be saved. */
export class ActionError extends Error {}

/**
 * Returns the action that the buttons of a form or list share. Every change on the server goes through one.
 *
 * If the work changes a polled list, pass the list. It is reloaded afterwards, and the action keeps running until then, so that
 * nobody acts on an outdated row.
 *
 *     const action = useAction(list)
 *     const remove = async (): Promise<Undoable> => {
 *       await server.change('DELETE', path)
 *       return { text: `Deleted ${name}.`, undo: () => server.change('PUT', path, old) }
 *     }
 *     <ActionButton action={action} work={remove}>Delete</ActionButton>
 *     <ActionButton action={action} work={purge} confirm="Delete 3 versions of Shop? This cannot be undone.">Delete permanently</ActionButton>
 *     <form onSubmit={submitTo(action, save)}> … <ActionButton action={action}>Save</ActionButton></form>
 *     <ActionStatus of={action} />
 */
export function useAction(list?: List): Action {
  const session = useSession()
  const [outcome, setOutcome] = useState(noOutcome)

  // These are refs, because a second click can arrive before the next render.
  const running = useRef<string | null>(null)
  const outdated = useRef<{ data: unknown } | null>(null)
  const latestList = useRef(list)
  latestList.current = list

  // A list that fails to load must not block its buttons forever.
  if (outdated.current && (outdated.current.data !== list?.data || list?.error !== '')) {
    outdated.current = null
    running.current = null
  }

  const perform = async (work: Work): Promise<void> => {
    let result = noOutcome
    try {
      const value = await work()
      if (isUndoable(value)) result = { error: '', undoable: value }
    } catch (e) {
      session.judge(e)
      // An undo that has failed can be tried again.
      result = { error: e instanceof ActionError ? e.message : errorMessage(e), undoable: work === outcome.undoable?.undo ? outcome.undoable : null }
    }

    // A failed request may have taken effect, so the list is reloaded in both cases.
    if (latestList.current) {
      outdated.current = { data: latestList.current.data }
      latestList.current.again()
    } else {
      running.current = null
    }
    setOutcome({ ...result })
  }

  const run = (work: Work, button = submitButton): void => {
    if (running.current !== null) return
    running.current = button
    setOutcome(old => ({ ...old, error: '' }))
    void perform(work)
  }
  return { run, running: running.current, ...outcome, clear: () => setOutcome(noOutcome) }
}

/** Returns the submit handler of a form. */
export const submitTo = (action: Action, work: Work) => (e: Event): void => {
  e.preventDefault()
  action.run(work)
}

interface ButtonProps {
  action: Action
  work?: Work // without it, the button submits its form
  // A question that states what is destroyed. It is required for destructive work that cannot be undone. A function is called at the click.
  confirm?: string | (() => string | undefined) | undefined
  disabled?: boolean
  class?: string
  id?: string // for Action.run, if the button also shows the work of other controls
  form?: string
  title?: string
  'aria-label'?: string
  'aria-disabled'?: boolean
  children: ComponentChildren
}

/** A button that shows when its work is running, and is disabled while other work of its action is. See useAction. */
export function ActionButton({ action, work, confirm, disabled = false, children, ...attributes }: ButtonProps): JSX.Element {
  const ownId = useId()
  const id = work ? attributes.id ?? ownId : submitButton
  // The question keeps its work, because a poll can put another row in this place while the dialog is open.
  const [asked, setAsked] = useState<{ question: string, work: Work } | null>(null)
  const isRunning = action.running === id

  const click = (): void => {
    if (!work || action.running !== null) return
    const question = typeof confirm === 'function' ? confirm() : confirm
    if (question === undefined) action.run(work, id)
    else setAsked({ question, work })
  }
  const answer = (confirmed: boolean): void => {
    setAsked(null)
    if (confirmed && asked) action.run(asked.work, id)
  }

  // The running button stays enabled, so that it keeps the keyboard focus.
  return <>
    <button {...attributes} type={work ? 'button' : 'submit'} aria-busy={isRunning} disabled={!isRunning && (disabled || action.running !== null)} onClick={click}>{children}</button>
    {asked && <Confirmation question={asked.question} answer={answer}>{children}</Confirmation>}
  </>
}

/** A modal question. Cancel has the focus, so that pressing Enter twice destroys nothing. */
function Confirmation({ question, answer, children }: { question: string, answer: (confirmed: boolean) => void, children: ComponentChildren }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => dialog.current?.showModal(), [])

  const close = (confirmed: boolean): void => {
    dialog.current?.close() // returns the focus to the button
    answer(confirmed)
  }
  return <dialog ref={dialog} class="confirm" role="alertdialog" aria-label={question} onCancel={() => answer(false)}>
    <p>{question}</p>
    <button type="button" onClick={() => close(false)}>Cancel</button>{' '}
    <button type="button" class="danger" onClick={() => close(true)}>{children}</button>
  </dialog>
}

/** Shows the error of an action in place. The offer to undo floats at the bottom of the window, so that it moves no rows. */
export function ActionStatus({ of: action }: { of: Action }): JSX.Element {
  const { error, undoable } = action
  return <>
    {error !== '' && <p class="error long" role="alert">{error}</p>}
    {undoable && <p class="undo" role="status">
      {undoable.text} <ActionButton action={action} work={undoable.undo}>Undo</ActionButton>{' '}
      <button type="button" class="quiet" onClick={action.clear}>Dismiss</button>
    </p>}
  </>
}
