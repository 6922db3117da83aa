import type uPlot from 'uplot'
import { Raster } from './raster'

const jagged = 8 // pixels up and down for each one to the right, from which on a line looks like a band

/**
 * The path of a line that has no area below it. Each point costs a call into the browser, so a level
 * stretch gets its two ends alone; uPlot's own path has all. Such stretches are the rule where steps
 * are closer than samples. A jagged line loses its dash, which nobody could see and is slow to draw.
 */
export function line(u: uPlot, series: number, dash: number[], log = false): uPlot.Series.Paths {
  const own = u.series[series] ?? {}
  const [times, values] = [u.data[0], u.data[series] ?? []]
  const { left, top, width, height } = u.bbox
  const { min: start = 0, max: end = 1 } = u.scales.x ?? {}
  const scale = u.scales[own.scale ?? ''] ?? {}
  const position = log ? Math.log10 : (v: number): number => v
  const [min, max] = [position(scale.min ?? 0), position(scale.max ?? 1)]
  const [across, down] = [width / (end - start), height / (max - min)]
  const stroke = new Path2D()
  let climbed = 0
  for (let i = 0; i < values.length; i++) {
    const v = values[i]
    const before = i > 0 ? values[i - 1] : null
    if (typeof v !== 'number' || v === before && i + 1 < values.length && v === values[i + 1]) continue
    const x = Math.round(left + ((times[i] ?? 0) - start) * across)
    const y = Math.round(top + (max - position(v)) * down)
    if (typeof before === 'number') {
      stroke.lineTo(x, y)
      climbed += Math.abs(position(v) - position(before)) * down
    } else stroke.moveTo(x, y)
  }
  own.dash = climbed > jagged * width ? [] : dash
  return { stroke }
}

/** How a series is drawn. stroke is a computed color, such as rgb(0, 114, 178). */
interface LineStyle { stroke: string, dash: number[], scale: string, log: boolean }

function packColour(stroke: string): number {
  const [red = 0, green = 0, blue = 0] = stroke.match(/\d+/g)?.map(Number) ?? []
  return blue << 16 | green << 8 | red
}

/** Returns a plugin that draws the first series of a plot as lines of one device pixel, several times faster than paths. */
export function drawThinLines(styles: LineStyle[]): uPlot.Plugin {
  const colours = new Map([...new Set(styles.map(s => s.stroke))].map(stroke => [stroke, packColour(stroke)]))
  const draw = (u: uPlot): void => {
    const [left, top, width, height] = [Math.round(u.bbox.left), Math.round(u.bbox.top), Math.round(u.bbox.width) + 1, Math.round(u.bbox.height) + 1]
    if (width <= 1 || height <= 1) return
    const { min: start = 0, max: end = 1 } = u.scales.x ?? {}
    const columns = new Int32Array(u.data[0].length).map((_, i) => Math.round(((u.data[0][i] ?? 0) - start) / (end - start) * (width - 1)))
    const raster = new Raster(width, height, Math.round(devicePixelRatio))
    styles.forEach(({ stroke, dash, scale, log }, i) => {
      const { min = 0, max = 1 } = u.scales[scale] ?? {}
      raster.draw(columns, { values: u.data[i + 1] ?? [], top: max, bottom: min, log, rgb: colours.get(stroke) ?? 0, dash })
    })
    const image = new ImageData(width, height)
    raster.copyTo(image.data.buffer)
    u.ctx.putImageData(image, left, top)
    u.ctx.globalCompositeOperation = 'destination-over' // putImageData replaces pixels, so the grid is drawn later, underneath
  }
  return { hooks: { drawClear: draw, drawAxes: u => { u.ctx.globalCompositeOperation = 'source-over' } } }
}
