import { CompletionContext, type CompletionResult } from '@codemirror/autocomplete'
import { ensureSyntaxTree } from '@codemirror/language'
import { EditorState, type TransactionSpec } from '@codemirror/state'
import type { EditorView } from '@codemirror/view'
import { PromQLExtension } from '@prometheus-io/codemirror-promql/dist/esm/promql'
import { expect, test } from 'vitest'
import { Completer } from './complete'
import type { Params, Server } from './server'

const searches: unknown[] = []
const server = { search: (_: string, params: Params) => {
  searches.push(params['match[]'])
  return Promise.resolve({ results: [{ name: 'found' }, { name: 'my.dotted.name' }] })
} } as unknown as Server

/** Completes a query in which | marks the cursor. */
async function complete(query: string, explicit = false): Promise<[EditorState, CompletionResult | null]> {
  const anchor = query.indexOf('|')
  const initial = EditorState.create({ doc: query.replace('|', ''), selection: { anchor }, extensions: new PromQLExtension().activateLinter(false).asExtension() })
  ensureSyntaxTree(initial, initial.doc.length, 60_000) // the first parse stops after 20 ms
  const { state } = initial.update({})
  return [state, await new Completer(server, () => ({ start: 0, end: 1 }), () => ['job', '__range']).promQL(new CompletionContext(state, anchor, explicit))]
}

const suggestions = async (query: string, explicit = false): Promise<string[]> => (await complete(query, explicit))[1]?.options.map(o => o.label) ?? []

/** Returns the query after accepting a suggestion. */
async function accept(query: string, label: string): Promise<string> {
  const [state, result] = await complete(query)
  const option = result?.options.find(o => o.label === label)
  if (!result || !option) return 'not suggested'
  const { from, to = from } = result
  const { apply = label } = option
  let spec: TransactionSpec = { changes: { from, to, insert: typeof apply === 'string' ? apply : '' } }
  if (typeof apply !== 'string') apply({ state, dispatch: (s: TransactionSpec) => spec = s } as unknown as EditorView, option, from, to)
  return state.update(spec).newDoc.toString()
}

test.each([
  ['my|', '{"my.dotted.name"}'],
  ['rate(my.dot|[1m])', 'rate({"my.dotted.name"}[1m])'],
  ['my.|{job="a"}', '{"my.dotted.name", job="a"}'],
  ['my|{}', '{"my.dotted.name"}'],
  ['{"my.d|"}', '{"my.dotted.name"}'],
  ['up{my.d|}', 'up{"my.dotted.name"}'],
  ['sum by (my|) (up)', 'sum by ("my.dotted.name") (up)'],
  ['up{a="my.d|"}', 'up{a="my.dotted.name"}'],
])('quotes a dotted name in %s', async (query, want) => {
  expect(await accept(query, 'my.dotted.name')).toBe(want)
})

test.each([
  ['up{job=~"$|"}', '$job', 'up{job=~"$job"}'],
  ['up{job=~"|"}', '$job', 'up{job=~"$job"}'],
  ['rate(x[$__r|an])', '$__range', 'rate(x[$__range])'],
  ['a_${j|}', 'job', 'a_${job}'],
  ['up{a="${j|"}', 'job', 'up{a="${job}"}'],
  ['up{job=~"api$|"}', '$job', 'not suggested'],
  ['fo|', 'found', 'found'],
])('in %s, accepting %s gives %s', async (query, label, want) => {
  expect(await accept(query, label)).toBe(want)
})

test('a matcher with a variable does not restrict the suggested values', async () => {
  await complete('up{job="$job",a="|"}')
  expect(searches.at(-1)).toBe('{"__name__"="up"}')
})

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

test('exact_increase is suggested where functions are', async () => {
  expect(await suggestions('sum(exa|')).toContain('exact_increase')
  expect(await suggestions('up{job="exa|"}')).not.toContain('exact_increase')
})
