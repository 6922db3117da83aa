import { afterEach, expect, test, vi } from 'vitest'
import { clock, serverNow } from './clock'
import { labelValuesPath, Server } from './server'

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  clock.observe(Date.now() / 1000, 0)
})

test('the clock follows the responses of the server, but not the error pages of a proxy', async () => {
  const now = 1_800_000_000
  const headers = { Date: new Date((now - 3600) * 1000).toUTCString() }
  vi.useFakeTimers({ now: now * 1000, toFake: ['Date'] })
  clock.observe(now, 0)
  vi.stubGlobal('location', { search: '?team=' })
  vi.stubGlobal('fetch', vi.fn()
    .mockResolvedValueOnce(new Response('Bad Gateway', { status: 502, headers }))
    .mockResolvedValueOnce(new Response('{"status":"success"}', { headers })))
  await expect(new Server().ask('labels')).rejects.toThrow('HTTP 502')
  expect(serverNow()).toBeCloseTo(now)
  await new Server().ask('labels')
  expect(serverNow()).toBeCloseTo(now - 3600)
})

test('the path of label values escapes a name that is not a plain path segment', () => {
  expect(labelValuesPath('job_name')).toBe('label/job_name/values')
  expect(labelValuesPath('app.kubernetes.io/part_of')).toBe('label/U__app_2e_kubernetes_2e_io_2f_part__of/values')
  expect(labelValuesPath('U__😀')).toBe('label/U__U_____1f600_/values')
})

test('a read that exceeds a quota is repeated, but a sign-in is not', async () => {
  const rejection = (): Response => new Response('{"status":"error","error":"retry later"}', { status: 429 })
  vi.useFakeTimers({ toFake: ['setTimeout'] })
  vi.stubGlobal('location', { search: '?team=' })
  vi.stubGlobal('fetch', vi.fn()
    .mockResolvedValueOnce(rejection())
    .mockResolvedValueOnce(rejection())
    .mockResolvedValueOnce(new Response('{"status":"success","data":["job"]}')))
  await expect(new Server().signIn({ name: 'a', secret: 'b' })).rejects.toThrow('retry later')

  const labels = new Server().ask('labels', {}, new AbortController().signal)
  await vi.advanceTimersByTimeAsync(1500)
  expect(await labels).toEqual(['job'])
})
