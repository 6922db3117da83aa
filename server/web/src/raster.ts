// Draws lines that are one device pixel wide. A canvas path costs one browser call per point and rasterizes each segment
// separately. A time series only moves to the right, so it covers one vertical span per pixel column, and the cost of
// filling these spans is bounded by the size of the graph.

/** A line to draw. */
export interface Trace {
  values: ArrayLike<number | null | undefined> // finite numbers, or gaps
  top: number // the values at the edges of the image
  bottom: number
  log: boolean
  rgb: number // 0xBBGGRR, the order of ImageData on little-endian machines
  dash: number[]
}

const opaque = 0xff << 24
const pixel = 256 // heights are integers in this fraction of a pixel, because unoptimized code allocates every float
const maxHeight = 2 ** 20 // pixels; keeps the heights of values far beyond the axis within small integers
const maxDashedSpan = 2 * pixel // steeper parts of a dashed line are solid, because their dashes would be illegible

/** An image that is stored column by column, so that a span is contiguous in memory. */
export class Raster {
  private readonly pixels: Int32Array

  /** dotRadius is the radius of a value without neighbors, which no line shows. */
  constructor(private readonly width: number, private readonly height: number, private readonly dotRadius: number) {
    this.pixels = new Int32Array(width * height)
  }

  /** Draws a line. columns contains the pixel column of each value, in ascending order. */
  draw(columns: Int32Array, { values, top, bottom, log, rgb, dash }: Trace): void {
    const origin = log ? Math.log10(top) : top
    const scale = (this.height - 1) / (origin - (log ? Math.log10(bottom) : bottom))
    const pattern = dash.flatMap((length, i) => new Array<boolean>(length).fill(i % 2 === 0))
    let points = 0 // since the last gap
    let previous: number | null = null
    let x = 0, y = 0, from = 0, to = 0 // the previous point, and the span of its column so far
    for (let i = 0, count = columns.length; i <= count; i++) {
      const value = i < count ? values[i] ?? null : null
      if (value === null) {
        if (points === 1) this.dot(x, y, rgb)
        else if (points > 1) this.span(x, from, to, rgb, pattern)
        points = 0
        previous = null
        continue
      }
      if (value === previous && i + 1 < count && value === values[i + 1]) continue // inside a level stretch
      const nextX = columns[i] ?? 0
      const nextY = value === previous ? y : pixel * (Math.round(Math.max(-maxHeight, Math.min((origin - (log ? Math.log10(value) : value)) * scale, maxHeight))) | 0)
      if (points++ === 0) from = to = nextY
      else if (nextX > x) {
        const rise = nextY - y
        let edge = y + (rise / (2 * (nextX - x)) | 0) // where the line leaves a column
        this.span(x, Math.min(from, edge), Math.max(to, edge), rgb, pattern)
        if (rise === 0) this.level(x + 1, nextX, y, rgb, pattern)
        else for (let column = x + 1; column < nextX; column++) {
          const entry = edge
          edge = y + (rise * (column + 0.5 - x) / (nextX - x) | 0)
          this.span(column, Math.min(entry, edge), Math.max(entry, edge), rgb, pattern)
        }
        from = to = edge
      }
      if (nextY < from) from = nextY
      if (nextY > to) to = nextY
      x = nextX
      y = nextY
      previous = value
    }
  }

  /** Copies the image to an empty buffer that is stored row by row, such as that of an ImageData. */
  copyTo(buffer: ArrayBuffer): void {
    const { pixels, width, height } = this
    const rows = new Int32Array(buffer)
    for (let y = 0, to = 0; y < height; y++) for (let from = y, end = to + width; to < end; from += height) rows[to++] = pixels[from] ?? 0
  }

  private dot(x: number, y: number, rgb: number): void {
    const radius = this.dotRadius
    for (let row = -radius; row <= radius; row++) this.level(x - radius, x + radius + 1, y + row * pixel, rgb, [])
  }

  /** Draws a horizontal line from column start up to, but not including, column end. */
  private level(start: number, end: number, y: number, rgb: number, pattern: boolean[]): void {
    const { pixels, width, height } = this
    const row = y / pixel | 0
    if (row < 0 || row >= height) return
    for (let x = Math.max(0, start); x < end && x < width; x++) if (pattern.length === 0 || pattern[x % pattern.length]) pixels[x * height + row] = rgb | opaque
  }

  /** Fills at least one pixel's height of a column. Multiples of pixel are pixel centers, and partly covered pixels are blended. */
  private span(x: number, from: number, to: number, rgb: number, pattern: boolean[]): void {
    const { pixels, height } = this
    if (x < 0 || x >= this.width || pattern.length > 0 && to - from <= maxDashedSpan && !pattern[x % pattern.length]) return
    const length = Math.max(to - from, pixel)
    const top = from + to + pixel - length >> 1
    const start = Math.max(0, top)
    const end = Math.min(height * pixel, top + length)
    if (start >= end) return
    const first = x * height + (start + pixel - 1 >> 8) // the pixels from first up to last are covered completely
    const last = x * height + (end >> 8)
    if (start % pixel > 0) this.blend(first - 1, rgb, pixel - start % pixel)
    if (last - first > 32) pixels.fill(rgb | opaque, first, last)
    else for (let i = first; i < last; i++) pixels[i] = rgb | opaque // faster than a call
    if (end % pixel > 0) this.blend(last, rgb, end % pixel)
  }

  /** Composites a color over a pixel, with a coverage from 1 to 255. Colors are not premultiplied. */
  private blend(index: number, rgb: number, coverage: number): void {
    const under = this.pixels[index] ?? 0
    const alpha = coverage + ((under >>> 24) * (pixel - coverage) >> 8)
    const share = alpha === 255 ? coverage : (coverage << 8) / alpha | 0
    const redBlue = Math.imul(rgb & 0xff00ff, share) + Math.imul(under & 0xff00ff, 256 - share) >>> 8 & 0xff00ff
    const green = (rgb & 0xff00) * share + (under & 0xff00) * (256 - share) >> 8 & 0xff00
    this.pixels[index] = alpha << 24 | redBlue | green
  }
}
