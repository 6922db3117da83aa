import { createContext } from 'preact'
import { useContext, useLayoutEffect, useState } from 'preact/hooks'

/** The path that the server's own begins with, such as / or /metrics-db/ behind a proxy. */
export const base = new URL('..', import.meta.url).pathname

/** What is known of an entry of the browser's history beside its address. */
interface Entry { way: Way }
export type Way = 'push' | 'typing' | 'zoom' | 'replace'

const way = (): Way | undefined => (history.state as Entry | null)?.way
const moved = new Set<() => void>()
const tell = (): void => moved.forEach(f => f())
addEventListener('popstate', tell)

/** Leads to an address below the base. All edits until Enter are one entry of the history. */
export function go(to: string, by: Way = 'push'): void {
  const entry: Entry = { way: by }
  const same = base + to === location.pathname + location.search || by === 'typing' && way() === 'typing' || by === 'replace'
  if (!same) history.pushState(entry, '', base + to)
  else if (way() !== 'zoom') history.replaceState(entry, '', base + to)
  tell()
}

/** Leaves a zoom, if that was the last step, and reports whether it was. */
export function unzoom(): boolean {
  if (way() !== 'zoom') return false
  history.back()
  return true
}

/** Replaces the address for a part of another view, such as the panels of a dashboard on the overview. Their controls then open that view. */
export const AddressOf = createContext<URL | null>(null)

/** The address without the base, such as graph?g0.expr=up; a view is what its address says. */
export function useAddress(): URL {
  const read = (): URL => new URL(location.pathname.slice(base.length) + location.search, 'http://page')
  const [url, set] = useState(read)
  useLayoutEffect(() => {
    const f = (): void => set(old => old.href === read().href ? old : read())
    moved.add(f)
    f() // a child may have led on already
    return () => void moved.delete(f)
  }, [])
  return useContext(AddressOf) ?? url
}

/** Has clicks on links within the page change the view, not load the page anew. */
export function follow(e: MouseEvent): void {
  const a = (e.target as Element | null)?.closest('a')
  if (!a || e.defaultPrevented || e.button !== 0 || e.ctrlKey || e.metaKey || e.shiftKey || e.altKey || a.target !== '' || a.hasAttribute('download')) return
  if (a.origin !== location.origin || !a.pathname.startsWith(base) || a.pathname.slice(base.length).includes('.') || a.pathname.slice(base.length).includes('/')) return
  e.preventDefault()
  go(a.pathname.slice(base.length) + a.search)
  scrollTo(0, 0)
}
