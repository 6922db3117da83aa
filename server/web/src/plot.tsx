import uPlot from 'uplot'
import 'uplot/dist/uPlot.min.css'
import { useEffect, useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import { tickTimes } from './calendar'
import { serverNow } from './clock'
import { lookCount } from './colours'
import { shifted } from './format'
import type { Frame } from './result'
import { selectByTouch } from './touchzoom'

/** What every graph over time can do. */
export interface Moves {
  zoom: (start: number, end: number) => void
  back: () => void
  point: (index: number | null) => void
}

interface Props extends Moves {
  frame: Frame
  old: boolean
  label: string // what a screen reader says
  shape: string // when it changes, all is made anew
  data: () => uPlot.AlignedData
  drawn: unknown // it is drawn again when this changes
  together?: string | undefined // graphs with the same text share a cross-hair
  parts: (colour: (name: string) => string) => Parts
}

/** What a kind of graph adds to the time axis. */
export type Parts = Partial<uPlot.Options> & Pick<uPlot.Options, 'series'>

/** Of what happens in one graph the others only hear where the cross-hair is. */
const moves = (type: string): boolean => type === 'mousemove' || type === 'mouseleave'

/** Labels the time axis. Midnight shows the date, with the year where it changes or, in the first date, if it is not the current one. */
export function ticks(_: unknown, at: number[], _axis: number, _space: number, step: number): string[] {
  let year = shifted(serverNow()).getUTCFullYear()
  return at.map(t => {
    const wall = shifted(t)
    const clock = wall.toISOString().slice(11, 19)
    if (step < 86400 && clock !== '00:00:00') return clock.slice(0, step < 60 ? 8 : 5)
    const changed = year !== wall.getUTCFullYear()
    year = wall.getUTCFullYear()
    return wall.toLocaleDateString(undefined, { month: 'short', timeZone: 'UTC', ...step < 28 * 86400 && { day: 'numeric' }, ...changed && { year: 'numeric' } })
  })
}

/** A uPlot over time, with zoom by mouse and keys, that follows its place and the colours. */
export function Plot(props: Props): JSX.Element {
  const place = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | null>(null)
  const drawn = useRef<unknown>(null)
  const now = useRef(props)
  now.current = props

  useEffect(() => {
    const at = place.current
    if (!at) return
    const build = (): void => {
      plot.current?.destroy()
      plot.current = new uPlot(options(now, at), now.current.data(), at)
      drawn.current = now.current.drawn
    }
    build()
    const fit = (): void => {
      const [width, height] = [at.clientWidth, at.clientHeight]
      if (plot.current?.width !== width || plot.current.height !== height) plot.current?.setSize({ width, height })
    }
    // Resizing can change the layout again, which browsers report as an error within an observer's callback.
    const size = new ResizeObserver(() => requestAnimationFrame(fit))
    size.observe(at)
    const dark = matchMedia('(prefers-color-scheme: dark)')
    dark.addEventListener('change', build)
    return () => {
      size.disconnect()
      dark.removeEventListener('change', build)
      plot.current?.destroy()
      plot.current = null
    }
  }, [props.shape])

  useEffect(() => {
    if (drawn.current !== props.drawn) plot.current?.setData(props.data())
    drawn.current = props.drawn
  }, [props.drawn])

  const keys = (e: KeyboardEvent): void => {
    const { start, end } = now.current.frame
    const span = end - start
    const to = { ArrowLeft: [start - span / 4, end - span / 4], ArrowRight: [start + span / 4, end + span / 4], '+': [start + span / 4, end - span / 4], '-': [start - span / 2, end + span / 2] }[e.key]
    if (e.key === 'Escape') now.current.back()
    else if (to) now.current.zoom(to[0] ?? start, to[1] ?? end)
    else return
    e.preventDefault()
  }

  return <div class={props.old ? 'graph old' : 'graph'} ref={place} tabIndex={0} onKeyDown={keys} role="group"
    aria-label={`${props.label} Use the arrow keys to pan, plus and minus to zoom, and Escape to undo the zoom.`} />
}

function options(now: { current: Props }, place: HTMLElement): uPlot.Options {
  const colours = new Map<string, string>()
  const colour = (name: string): string => { // a canvas wants it worked out
    let found = colours.get(name)
    if (found === undefined) {
      place.style.color = `var(${name})`
      colours.set(name, found = getComputedStyle(place).color)
    }
    return found
  }
  const { together } = now.current
  const parts = now.current.parts(colour)
  const axis = { stroke: colour('--quiet'), grid: { stroke: colour('--grid'), width: 1 }, ticks: { show: false }, font: '12px system-ui' }
  return {
    width: place.clientWidth, height: place.clientHeight, legend: { show: false }, padding: [12, 32, 0, 0],
    ...parts,
    cursor: { ...together === undefined ? {} : { sync: { key: together, setSeries: false, filters: { pub: moves } } }, drag: { x: true, y: false, setScale: false }, points: parts.series.length > lookCount ? { show: false } : { size: 6 }, y: false, bind: { dblclick: () => () => {
      now.current.back()
      return null
    } } },
    scales: { x: { time: true, range: () => [now.current.frame.start, now.current.frame.end] }, ...parts.scales },
    // uPlot's own ticks miss midnight if the UTC offset changes on the first day.
    axes: [{ ...axis, splits: (_u, _axis, from, to, step) => tickTimes(from, to, step), values: ticks, space: 72, size: 32 }, ...(parts.axes ?? []).map(a => ({ ...axis, ...a, grid: { ...axis.grid, ...a.grid } }))],
    hooks: {
      init: [selectByTouch],
      setSelect: [u => {
        if (u.select.width < 4) return
        now.current.zoom(u.posToVal(u.select.left, 'x'), u.posToVal(u.select.left + u.select.width, 'x'))
        u.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false)
      }],
      setCursor: [u => {
        const index = u.cursor.idx ?? null
        if (index === null || u.over.matches(':hover')) now.current.point(index)
      }],
      ...parts.hooks,
    },
  }
}
