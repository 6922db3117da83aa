import type uPlot from 'uplot'

/**
 * The path of a line that has no area below it. Each point costs a call into the browser, so a level
 * stretch gets its two ends alone; uPlot's own path has all. Such stretches are the rule where steps
 * are closer than samples.
 */
export function line(u: uPlot, series: number): uPlot.Series.Paths {
  const [times, values] = [u.data[0], u.data[series] ?? []]
  const { left, top, width, height } = u.bbox
  const { min: start = 0, max: end = 1 } = u.scales.x ?? {}
  const { min = 0, max = 1 } = u.scales[u.series[series]?.scale ?? ''] ?? {}
  const xOf = (i: number): number => Math.round(left + ((times[i] ?? 0) - start) / (end - start) * width)
  const yOf = (v: number | null | undefined): number => typeof v === 'number' ? Math.round(top + (max - v) / (max - min) * height) : NaN
  const stroke = new Path2D()
  let before = NaN
  let y = yOf(values[0])
  for (let i = 0; i < values.length; i++) {
    const next = yOf(values[i + 1])
    if (!Number.isNaN(y)) {
      if (Number.isNaN(before)) stroke.moveTo(xOf(i), y)
      else if (y !== before || y !== next) stroke.lineTo(xOf(i), y)
    }
    before = y
    y = next
  }
  return { stroke }
}
