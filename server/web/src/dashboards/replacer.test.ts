import { expect, test, vi } from 'vitest'
import { FakeWorker } from './fakeworker'
import { Replacer } from './replacer'

vi.stubGlobal('Worker', FakeWorker)

const replacerOf = (regex: string, changed = (): void => undefined): Replacer => new Replacer(regex, 'is $1', changed, new AbortController().signal)

test.each([
  [String.raw`(.*):\d+`, 'node1:9100', 'is node1'],
  ['.*(?:(.*)).*', '0.30000000000000004', 'is '],
  ['(a.*)', 'a\nb', 'is a\nb'],
  [String.raw`([)*]\))|b`, '*)', 'is *)'],
  ['(err.*)', 'no error', null],
])('%s is applied to %j immediately', (regex, input, want) => {
  expect(replacerOf(regex).apply(input)).toBe(want)
})

test.each([
  ['(a+)+', 'aaa'], ['(a|a){3}', 'aaa'], [String.raw`(aaa)\1`, 'aaaaaa'], ['(aaa).*.*.*', 'a'.repeat(100)], [`(aaa)${'a?'.repeat(20)}`, 'aaa'],
])('%s is applied to %s in the worker', async (regex, input) => {
  await new Promise<void>(resolve => {
    const replacer = replacerOf(regex, () => {
      expect([replacer.apply(input), replacer.apply('b')]).toEqual([input.replace(new RegExp(regex), 'is $1'), null])
      resolve()
    })
    expect([replacer.apply(input), replacer.apply('b')]).toEqual([null, null])
  })
})

test('an invalid regex is reported', () => {
  expect(replacerOf('(').error).toContain('( is ignored: Invalid regular expression')
})
