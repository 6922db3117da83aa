import { CompletionContext } from '@codemirror/autocomplete'
import { ensureSyntaxTree } from '@codemirror/language'
import { EditorState } from '@codemirror/state'
import { PromQLExtension } from '@prometheus-io/codemirror-promql/dist/esm/promql'
import { expect, test } from 'vitest'
import { Completer } from './complete'
import type { Server } from './server'

const server = { search: () => Promise.resolve({ results: [{ name: 'found' }] }) } as unknown as Server

/** Returns the suggestions for a query in which | marks the cursor. */
async function suggestions(query: string, explicit = false): Promise<string[]> {
  const initial = EditorState.create({ doc: query.replace('|', ''), extensions: new PromQLExtension().activateLinter(false).asExtension() })
  ensureSyntaxTree(initial, initial.doc.length, 60_000) // the first parse stops after 20 ms
  const { state } = initial.update({})
  const result = await new Completer(server, () => ({ start: 0, end: 1 })).promQL(new CompletionContext(state, query.indexOf('|'), explicit))
  return result?.options.map(o => o.label) ?? []
}

test.each([
  'sum by (job) (rate(x[1m]))|', 'sum(rate(x[1m])|)', 'rate(x[1m]|)', 'rate(x[1m|])', 'x[1h:5m|]', 'x offset 5m|', 'up{job="a"}|', 'up |', 'sum(up) |',
])('suggests nothing after the complete query %s', async query => {
  expect(await suggestions(query)).toEqual([])
})

test.each(['fo|', 'up{|}', 'up{job="|"}', 'sum by (|) (up)', 'sum(up) / fo|'])('suggests names in %s', async query => {
  expect(await suggestions(query)).toContain('found')
})

test('suggests operators on request', async () => {
  expect(await suggestions('sum by (job) (rate(x[1m]))|', true)).toContain('+')
})
