import { createContext } from 'preact'
import { useContext, useEffect } from 'preact/hooks'
import { go } from '../address'

/** Is set from the time that Enter is pressed in the search box until the first result is opened. Calling it ends that state. */
export const EnterPressed = createContext<(() => void) | null>(null)

/** Opens the first result after Enter, as soon as the results belong to the text in the search box. */
export function useFirstResult(link: string | undefined, isCurrent: boolean): void {
  const done = useContext(EnterPressed)
  useEffect(() => {
    if (!done || !isCurrent) return
    done()
    if (link !== undefined) go(link)
  }, [done !== null, isCurrent])
}
