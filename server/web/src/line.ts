import type uPlot from 'uplot'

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
