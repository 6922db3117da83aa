import { createContext } from 'preact'
import { useContext, useLayoutEffect, useState } from 'preact/hooks'
import { withTime, zoomsAfter } from './zoom'

/** The path that the server's own begins with, such as / or /metrics-db/ behind a proxy. */
export const base = new URL('..', import.meta.url).pathname

/** The state of an entry of the browser's history. For zooms, see zoomsAfter. */
interface Entry { way: Way, zooms?: string[] }
export type Way = 'push' | 'typing' | 'zoom' | 'replace'

const entry = (): Entry | null => history.state as Entry | null
const moved = new Set<() => void>()
const notify = (): void => moved.forEach(f => f())
addEventListener('popstate', notify)

/** Navigates to an address below the base. All edits until Enter are one entry of the history. */
export function go(to: string, way: Way = 'push'): void {
  const from = new URL(location.href)
  const next: Entry = { way, zooms: zoomsAfter(entry()?.zooms ?? [], from, new URL(base + to, from), way === 'zoom') }
  const replaces = base + to === from.pathname + from.search || way === 'typing' && entry()?.way === 'typing' || way === 'replace'
  if (replaces) history.replaceState(next, '', base + to)
  else history.pushState(next, '', base + to)
  notify()
}

export const isZoomed = (): boolean => (entry()?.zooms ?? []).length > 0

/** Returns to the time range before the last zoom, if there was one, and keeps all other changes. */
export function unzoom(): void {
  const zooms = entry()?.zooms ?? []
  const previous = zooms.at(-1)
  if (previous === undefined) return

  history.pushState({ way: 'push', zooms: zooms.slice(0, -1) } satisfies Entry, '', withTime(new URL(location.href), previous))
  notify()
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
