const maxWait = 10_000 // ms

/**
 * Moves the keyboard focus to the element that matches a selector, once it exists and the focused element has been removed.
 * Call it before a change that removes the focused element, such as saving a form. A click or a key press cancels it.
 */
export function restoreFocus(selector: string): void {
  const done = new AbortController()
  const stop = (): void => {
    observer.disconnect()
    clearTimeout(timer)
    done.abort()
  }
  const observer = new MutationObserver(() => {
    const target = document.activeElement === document.body ? document.querySelector<HTMLElement>(selector) : null
    if (!target) return
    target.focus({ preventScroll: true })
    stop()
  })
  const timer = setTimeout(stop, maxWait)
  observer.observe(document.body, { childList: true, subtree: true })
  for (const type of ['pointerdown', 'keydown']) addEventListener(type, stop, { capture: true, signal: done.signal })
}
