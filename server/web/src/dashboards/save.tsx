import type { ComponentType, JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import type { View } from '../view'
import type { SaveProps } from './saveform'

/** The button that adds the current Explore view to a dashboard. Its form is loaded on demand. */
export function SaveView({ view }: { view: View }): JSX.Element {
  const [open, set] = useState<{ Form?: ComponentType<SaveProps>, error?: string }>({})
  const button = useRef<HTMLButtonElement>(null)
  const close = (): void => {
    set({})
    button.current?.focus()
  }
  const toggle = (): void => {
    if (open.Form) set({})
    else import('./saveform').then(m => set({ Form: m.SaveForm }), () => set({ error: 'Failed to load the form. Reload the page.' }))
  }
  return <>
    <button ref={button} class="quiet" aria-expanded={open.Form !== undefined} onClick={toggle}>Add to dashboard</button>
    {open.error && <span class="error" role="alert">{open.error}</span>}
    {open.Form && <open.Form view={view} done={close} />}
  </>
}
