import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Server } from '../server'
import type { Draft } from './drafts'
import { saveDraft } from './store'

const draft = { id: 'shop', team: '', version: '1', dashboard: { title: 'Shop', panels: [{ title: 'Orders' }] } } as unknown as Draft

function rejectSaves(stored: object): void {
  vi.stubGlobal('fetch', (_: string, { method }: RequestInit) => Promise.resolve(method === 'PUT'
    ? Response.json({ status: 'error' }, { status: 409 })
    : Response.json({ status: 'success', data: { source: 'stored', version: '2', dashboard: stored } })))
}

beforeEach(() => {
  vi.stubGlobal('location', new URL('http://localhost/'))
})

afterEach(() => {
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

test('a repeated save does not conflict with itself', async () => {
  rejectSaves({ panels: [{ title: 'Orders' }], title: 'Shop' })
  expect(await saveDraft(new Server(), draft, undefined)).toEqual({ ...draft, version: '2' })
  expect(await saveDraft(new Server(), draft, true)).toHaveProperty('attempt', 'save')

  rejectSaves({ title: 'Shop', panels: [{ title: 'Revenue' }] })
  expect(await saveDraft(new Server(), draft, undefined)).toHaveProperty('attempt', 'save')
})

test('a save fails if the server does not respond', async () => {
  vi.useFakeTimers()
  vi.stubGlobal('fetch', () => new Promise(() => undefined))
  const failure = expect(saveDraft(new Server(), draft, undefined)).rejects.toThrow('may still take effect')
  await vi.runAllTimersAsync()
  await failure
})
