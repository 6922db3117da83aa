import { afterEach, expect, test, vi } from 'vitest'
import { storedTeam } from './team'

afterEach(() => vi.unstubAllGlobals())

test('the link of an alert selects its team instead of the last choice', () => {
  vi.stubGlobal('sessionStorage', { getItem: () => '"pay"' })
  vi.stubGlobal('location', { search: '?g0.expr=up&team=shop' })
  expect(storedTeam()).toBe('shop')
  vi.stubGlobal('location', { search: '?g0.expr=up' })
  expect(storedTeam()).toBe('pay')
})
