import { expect, test } from 'vitest'
import { beside, spanBefore } from './before'
import type { Frame } from './result'
import { serverNow } from './clock'
import { stepOf } from './span'

test.each([[900, 120], [900, 3600], [6 * 3600, 3600], [86400, 3600], [30 * 86400, 3600], [30 * 86400, 86400]])(
  'a live range of %i s is compared with a span that covers it %i s earlier, and has no future steps', (range, before) => {
    const span = { range, end: null }
    const { end, range: loaded } = spanBefore(span, before, stepOf(span))
    expect(end).toBeLessThan(serverNow())
    expect(end).toBeGreaterThan(serverNow() - before)
    expect((end ?? 0) - loaded).toBeLessThanOrEqual(serverNow() - before - range)
  })

test('a comparison includes the series that have ended since', () => {
  const frameOf = (times: number[], id: string, values: number[]): Frame => ({ times, step: 60, rows: [{ id, values }] }) as Frame
  const { rows } = beside(frameOf([3600, 3660], 'new', [3, 4]), frameOf([0, 60], 'old', [1, 2]), 3600)
  expect(rows).toMatchObject([{ id: 'new', values: [3, 4], then: [null, null] }, { id: 'old', values: [null, null], then: [1, 2] }])
})
