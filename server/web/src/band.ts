import type uPlot from 'uplot'
import { duration } from './format'
import { defaultInterval } from './interval'
import type { Row } from './result'
import { drawable } from './stack'

const maxBands = 100 // more are slow to draw, and hide each other

/** Returns the rows whose bands are drawn. Stacked series, bars and points have none. */
export const banded = (rows: Row[]): Row[] =>
  rows.length > maxBands ? [] : rows.filter(r => r.band && !r.looks?.stack && (r.looks?.draw ?? 'lines') === 'lines')

/** Reports whether the points of a row can skip samples. */
export const skipsSamples = (row: Row, step: number): boolean => step > defaultInterval || row.dense === true

/** Reports whether the minimum and maximum of some rows can miss samples between steps. */
export const isSampled = (rows: Row[], step: number): boolean => rows.some(r => skipsSamples(r, step) && !r.band && r.min !== null)

export const sampledText = (step: number): string => `Sampled every ${duration(step)}: peaks between points can be missing.`

/** Returns the position of a value on a row's axis, or null if the axis cannot show it. */
function position({ looks }: Row, value: number | null | undefined): number | null {
  const v = drawable(value ?? null)
  if (v === null) return null
  const signed = looks?.below ? -v : v
  return looks?.log && signed <= 0 ? null : signed
}

/** Returns the values that an axis must include to show the bands of some rows. */
export const bandLimits = (rows: Row[]): number[] => rows.flatMap(r => [r.min, r.max].flatMap(v => position(r, v) ?? []))

/** Fills the area between the minimum and the maximum of each step. */
export function drawBand(u: uPlot, row: Row, scale: string, colour: string): void {
  const { ctx, bbox, data: [times] } = u
  const area = new Path2D()
  const y = (v: number | null): number => v === null ? bbox.top + bbox.height : u.valToPos(v, scale, true)
  let left = Math.round(bbox.left)
  row.band?.high.forEach((high, i) => {
    const right = Math.round(u.valToPos(times[i] ?? 0, 'x', true))
    const top = position(row, high)
    if (top !== null && (high !== row.values[i] || high !== row.band?.low[i])) { // otherwise, the line shows it all
      const size = (row.values[i] === null ? 6 : 2) * devicePixelRatio // a single peak stays visible, even without a line
      const width = Math.max(right - left, size)
      const low = row.band?.low[i] ?? row.values[i] ?? high // samples can arrive between the requests for the two sides
      const [a, b] = [y(top), y(position(row, low))]
      const height = Math.max(Math.abs(a - b), size)
      area.rect(right - width, (a + b - height) / 2, width, height)
    }
    left = right
  })
  ctx.save()
  ctx.beginPath()
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height)
  ctx.clip()
  ctx.globalAlpha = 0.3
  ctx.fillStyle = colour
  ctx.fill(area)
  ctx.restore()
}
