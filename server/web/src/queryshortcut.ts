import { useLayoutEffect } from 'preact/hooks'
import { go } from './address'
import type { PlaceName } from './places'

/** Makes the / key focus the query editor of Explore. On the overview, it opens Explore, whose empty editor takes the focus. */
export function useQueryShortcut(place: PlaceName): void {
  useLayoutEffect(() => {
    if (place !== 'Explore' && place !== 'Overview') return undefined

    const onKey = (e: KeyboardEvent): void => {
      const isTyping = e.target instanceof Element && e.target.matches('input, select, textarea, [contenteditable=true]')
      if (e.key !== '/' || e.ctrlKey || e.metaKey || e.altKey || isTyping) return

      e.preventDefault()
      if (place === 'Overview') go('graph')
      else document.querySelector<HTMLElement>('.editor :is(textarea, .cm-content)')?.focus()
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [place])
}
