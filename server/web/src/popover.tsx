import type { ComponentChildren, JSX } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'

interface Props {
  label: string
  close: () => void
  submit: () => void
  children: ComponentChildren
}

/** A form below the navigation bar. Render it right after the button that opens it. Escape or a click outside closes it. */
export function Popover({ label, close, submit, children }: Props): JSX.Element {
  const form = useRef<HTMLFormElement>(null)
  useLayoutEffect(() => {
    const opener = form.current?.previousElementSibling as HTMLElement | null | undefined
    form.current?.querySelector('input')?.select()
    const outside = (e: PointerEvent): void => {
      if (![form.current, opener].some(x => x?.contains(e.target as Node))) close()
    }
    addEventListener('pointerdown', outside)
    return () => {
      removeEventListener('pointerdown', outside)
      opener?.focus()
    }
  }, [])
  return <form ref={form} class="popover" aria-label={label} onKeyDown={e => e.key === 'Escape' && close()} onSubmit={e => {
    e.preventDefault()
    submit()
  }}>{children}</form>
}
