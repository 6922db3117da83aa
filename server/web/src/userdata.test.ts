import { afterEach, expect, test, vi } from 'vitest'
import { forgetUserData, historyKey, userOf } from './userdata'

afterEach(() => vi.unstubAllGlobals())

const keyOf = (name: string, team = ''): string => historyKey(userOf({ name, team, roles: ['read'], signedIn: true }))

test('each user has a query history', () => {
  const anonymous = historyKey(userOf({ name: '', roles: ['admin'], signedIn: false }))
  expect(anonymous).toBe('strandline-query-history')
  expect(new Set([anonymous, keyOf(''), keyOf('a'), keyOf('b'), keyOf('a', 'shop')]).size).toBe(5)
})

test('signing out removes the histories and the drafts, but not the preferences', () => {
  const stored = { [keyOf('a')]: '["up"]', 'strandline-query-history': '["up"]', 'strandline-preferences': '{}' }
  Object.defineProperty(stored, 'removeItem', { value: (key: string) => Reflect.deleteProperty(stored, key) })
  const clear = vi.fn()
  vi.stubGlobal('localStorage', stored)
  vi.stubGlobal('sessionStorage', { clear })
  forgetUserData()
  expect(Object.keys(stored)).toEqual(['strandline-preferences'])
  expect(clear).toHaveBeenCalledOnce()
})
