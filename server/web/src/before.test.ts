import { expect, test } from 'vitest'
import { spanBefore } from './before'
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
