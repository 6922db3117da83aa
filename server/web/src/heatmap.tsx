import type uPlot from 'uplot'
import type { JSX } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import { plural, short, time, type Unit } from './format'
import { Plot, type Moves } from './plot'
import type { Bucket, Frame } from './result'
import { Tip } from './tip'

interface Props extends Moves { frame: Frame, unit: Unit, old: boolean }

/** Where the bounds of all buckets lie on the axis: one beside the other, whatever their distance. */
function boundsOf(all: Bucket[][]): number[] {
  return [...new Set(all.flatMap(bs => bs.flatMap(b => [b.low, b.high])))].sort((a, b) => a - b)
}

/** Histograms over time: the more fell into a bucket, the stronger its colour. */
export function Heatmap(props: Props): JSX.Element {
  const { frame, unit } = props
  const { cells, bounds, most } = useMemo(() => {
    const cells = frame.histograms
    let most = 0
    for (const bs of cells) for (const b of bs) most = Math.max(most, b.count)
    return { cells, bounds: boundsOf(cells), most }
  }, [frame])
  const shape = `${bounds.join()} ${unit}`

  const draw = (u: uPlot, colour: string): void => {
    const { ctx } = u
    const place = new Map(bounds.map((b, i) => [b, Math.round(u.valToPos(i, 'y', true))]))
    const x = (t: number): number => Math.round(u.valToPos(t, 'x', true)) // whole pixels, or the edges would show
    ctx.save()
    ctx.beginPath()
    ctx.rect(u.bbox.left, u.bbox.top, u.bbox.width, u.bbox.height)
    ctx.clip()
    ctx.fillStyle = colour
    let column = new Map<string, Bucket>() // of steps that share a pixel each bucket's highest: colours would add up
    cells.forEach((bs, i) => {
      for (const b of bs) if (b.count > (column.get(`${b.low} ${b.high}`)?.count ?? 0)) column.set(`${b.low} ${b.high}`, b)
      const t = frame.times[i] ?? 0
      const [left, right] = [x(frame.times[i - 1] ?? t - frame.step), x(t)]
      if (left === right) return
      for (const b of column.values()) {
        const top = place.get(b.high) ?? 0
        ctx.globalAlpha = 0.08 + 0.92 * Math.sqrt(b.count / most)
        ctx.fillRect(left, top, right - left, (place.get(b.low) ?? 0) - top)
      }
      column = new Map()
    })
    ctx.restore()
  }
  const name = (i: number): string => Number.isFinite(bounds[i]) ? short(bounds[i] ?? null, unit) : bounds[i] === Infinity ? '∞' : '-∞'
  /** How much fell between two bounds in the step that ends at or after a time, and in all. */
  const describe = (t: number, bound: number): JSX.Element => {
    const i = Math.max(0, Math.ceil((t - (frame.times[0] ?? 0)) / frame.step))
    const [low = 0, high = 0] = [bounds[bound], bounds[bound + 1]]
    const count = cells[i]?.find(b => b.low <= low && b.high >= high)?.count ?? 0
    const all = cells[i]?.reduce((sum, b) => sum + b.count, 0) ?? 0
    return <><b>{time(frame.times[i] ?? frame.end)}</b><br />{name(bound)} to {name(bound + 1)}: <b>{short(count)}</b>{count > 0 && ` of ${short(all)}, ${short(count / all, 'ratio')}`}</>
  }
  const [at, point] = useState<{ time: number, bound: number, left: number, top: number } | null>(null)
  const now = useRef({ draw, point: props.point })
  now.current = { draw, point: props.point }
  return <><Plot {...props} shape={shape} drawn={frame} label={`Heatmap of ${plural(Math.max(0, bounds.length - 1), 'bucket')} until ${time(frame.end)}; the Values view lists them.`}
    data={() => [frame.times, frame.times.map(() => null)]}
    parts={colour => {
      const accent = colour('--accent')
      return {
        scales: { y: { range: () => [0, Math.max(1, bounds.length - 1)] } },
        axes: [{ scale: 'y', size: 64, grid: { show: false }, splits: u => {
          const every = Math.max(1, Math.ceil(bounds.length / Math.max(1, u.height / 32)))
          return bounds.map((_, i) => i).filter(i => i % every === 0)
        }, values: (_, at) => at.map(name) }],
        series: [{}, { scale: 'y' }],
        hooks: { draw: [u => now.current.draw(u, accent)], setCursor: [u => {
          const { idx = null, left = 0, top = 0 } = u.cursor
          const over = idx !== null && u.over.matches(':hover')
          if (idx === null || over) now.current.point(idx)
          point(over ? { time: u.posToVal(left, 'x'), bound: Math.floor(u.posToVal(top, 'y')), left, top } : null)
        }] },
      }
    }} />
    {at && <Tip at={at}>{describe(at.time, at.bound)}</Tip>}</>
}
