import type uPlot from 'uplot'
import type { JSX } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { serverNow } from './clock'
import { detailed, time } from './format'
import { useLoaded } from './polled'
import { number, type Labels } from './result'
import { useSession } from './session'
import type { Span } from './span'
import { unitOfBuckets } from './suggest'
import { Name } from './tables'

interface Exemplar { series: Labels, labels: Labels, time: number, value: number, unit: string }

type Data = { seriesLabels: Labels, exemplars: { labels: Labels, timestamp: number, value: string }[] }[] | null

const slots = 100 // per time range; each shows its highest exemplar
const refresh = 15_000 // ms

/** Returns the exemplar with the highest value in each interval, in time order. */
function thin(all: Exemplar[], interval: number): Exemplar[] {
  const highest = new Map<number, Exemplar>()
  for (const e of all) {
    const slot = Math.floor(e.time / interval)
    if (e.value > (highest.get(slot)?.value ?? -Infinity)) highest.set(slot, e)
  }
  return [...highest.values()].sort((a, b) => a.time - b.time)
}

function useExemplars(queries: string[], { range, end }: Span): { state: { shown: Exemplar[], total: number } | null, error: string } {
  const { server } = useSession()
  const loadOne = async (query: string, signal: AbortSignal): Promise<Exemplar[]> => {
    const to = end ?? serverNow()
    const { data } = await server.answer('query_exemplars', { query, start: String(to - range), end: String(to) }, signal, true)
    const unit = unitOfBuckets(query)
    return (data as Data ?? []).flatMap(s => s.exemplars.map(e => ({ series: s.seriesLabels, labels: e.labels, time: e.timestamp, value: number(e.value), unit })))
  }

  const { data, error, loading } = useLoaded(async signal => {
    const all = (await Promise.all(queries.map(query => loadOne(query, signal)))).flat()
    return { shown: thin(all, range / slots), total: all.length }
  }, [queries.join('\n'), range, end], end === null ? Math.max(refresh, 1000 * range / slots) : 0)
  return { state: loading ? null : data, error }
}

/** Connects a graph to its exemplars: the graph calls `drawn` after every redraw. */
export interface Overlay { plot: uPlot | null, drawn: () => void }

/** Places a button for each exemplar on a graph, and shows the labels of the selected one. */
export function Exemplars({ queries, span, overlay }: { queries: string[], span: Span, overlay: Overlay }): JSX.Element {
  const { state, error } = useExemplars(queries, span)
  const [selected, select] = useState<Exemplar | null>(null)
  const details = useRef<HTMLParagraphElement>(null)
  const markers = useMemo(() => (state?.shown ?? []).map(e => {
    const button = document.createElement('button')
    button.className = 'exemplar'
    button.title = button.ariaLabel = `Exemplar ${detailed(e.value, e.unit)} at ${time(e.time)}: ${Object.entries(e.labels).map(l => l.join('=')).join(' ')}`
    button.onmousedown = event => event.stopPropagation() // otherwise uPlot starts a zoom
    button.onclick = () => select(e)
    return { e, button }
  }), [state])
  useEffect(() => {
    overlay.drawn = () => {
      const u = overlay.plot
      if (u) for (const { e, button } of markers) {
        const left = u.valToPos(e.time, 'x')
        button.hidden = !(left >= 0 && left <= u.bbox.width / devicePixelRatio)
        // An exemplar outside the value axis stays at its edge.
        button.style.cssText = `left: ${left}px; top: clamp(0px, ${u.valToPos(e.value, 'y0') || 0}px, 100%)`
        if (button.parentNode !== u.over) u.over.append(button)
      }
    }
    overlay.drawn()
    return () => {
      overlay.drawn = () => undefined
      for (const { button } of markers) button.remove()
    }
  }, [markers])
  useEffect(() => select(null), [queries.join('\n')])
  useEffect(() => {
    if (selected) details.current?.scrollIntoView({ block: 'nearest' })
  }, [selected])

  if (error !== '') return <p class="error" role="alert">Failed to load exemplars: {error}</p>
  if (!state) return <p class="note">Loading exemplars…</p>
  if (state.total === 0) return <p class="note">No exemplars in this time range. Prometheus sends them only if <code>send_exemplars</code> is enabled.</p>
  if (!selected) return <p class="note">Click a diamond to see its exemplar.{state.shown.length < state.total && ` Showing the highest per interval: ${state.shown.length} of ${state.total.toLocaleString('en')}.`}</p>
  return <p class="exemplar-details" role="status" ref={details}>
    <b>{detailed(selected.value, selected.unit)}</b> at {time(selected.time)}{' '}
    {Object.entries(selected.labels).map(([name, value]) => <span key={name}><i>{name}=</i><code>{value}</code> </span>)}
    <span class="note">in <Name labels={selected.series} differ={Object.keys(selected.series)} /></span>
  </p>
}
