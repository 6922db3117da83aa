import { expect, test } from 'vitest'
import { Raster, type Trace } from './raster'

function pixelsOf(columns: number[], ...traces: Partial<Trace>[]): Uint8Array {
  const raster = new Raster(7, 4, 1)
  for (const t of traces) raster.draw(Int32Array.from(columns), { values: [], top: 3, bottom: 0, log: false, rgb: 0, dash: [], ...t })
  const bytes = new Uint8Array(7 * 4 * 4)
  raster.copyTo(bytes.buffer)
  return bytes
}

test.each<[string, number[], Partial<Trace>, string]>([
  ['a level line', [0, 6], { values: [2, 2] }, '....... ####### ....... .......'],
  ['a line at the edge', [0, 6], { values: [0, 0] }, '....... ....... ....... #######'],
  ['a gap', [0, 1, 3, 5, 6], { values: [3, 3, null, 0, 0] }, '##..... ....... ....... .....##'],
  ['a single value', [0, 3, 6], { values: [null, 2, null] }, '..###.. ..###.. ..###.. .......'],
  ['a spike within one column', [0, 3, 3, 3, 6], { values: [0, 0, 3, 0, 0] }, '...+... ...#... ...#... ###+###'],
  ['dashes', [0, 6], { values: [3, 3], dash: [2, 1] }, '##.##.# ....... ....... .......'],
  ['a value beyond the axis', [0, 2, 4, 6], { values: [0, 0, 1e300, 1e300] }, '..#.... ..#.... ..#.... ##+....'],
  ['a logarithmic axis', [0, 6], { values: [10, 10], top: 1000, bottom: 1, log: true }, '....... ....... ####### .......'],
])('%s', (_, columns, trace, want) => {
  const alphas = [...pixelsOf(columns, trace).filter((_, i) => i % 4 === 3)]
  expect(alphas.map(a => a === 0 ? '.' : a === 255 ? '#' : '+').join('').match(/.{7}/g)?.join(' ')).toBe(want)
})

test('a partly covered pixel mixes both colors', () => {
  const pixels = pixelsOf([0, 6], { values: [3, 3], rgb: 0x0000ff }, { values: [3, 2], rgb: 0xff0000 })
  const [red = 0, green, blue = 0, alpha] = pixels.slice(3 * 4)
  expect([Math.round(red / 16), green, Math.round(blue / 16), alpha]).toEqual([8, 0, 8, 255])
})
