import { describe, expect, test, vi } from 'vitest'
import type { Params } from '../server'
import { dependents, scopeOf } from './choices'
import { FakeWorker } from './fakeworker'
import type { Variable } from './model'
import { address, everything, fill, interpolate, queryOf, withTimes, type Scope, type Value } from './variables'

const custom = (...values: string[]): Value => ({ values, shown: values })
const fromData = (...values: string[]): Value => ({ ...custom(...values), data: true })

const scope: Scope = new Map(Object.entries({
  job: fromData('a.b'),
  jobs: fromData('a.b', 'c'),
  odd: fromData(`x"y'\\z`),
  lines: fromData('a\nb'),
  none: fromData(),
  all: { ...fromData('a', 'b'), shown: ['All'], all: true, pattern: '.+' },
  code: custom('5..'),
  by: custom('job', 'code'),
  name: custom('http'),
}))

describe('substitution', () => {
  test.each([
    ['up{job=~"$job"}', String.raw`up{job=~"a\\.b"}`],
    ['up{job="$lines"}', String.raw`up{job="a\nb"}`],
    ['up{job!~"$job"}', String.raw`up{job!~"a\\.b"}`],
    ['up{job="$job"}', 'up{job="a.b"}'],
    ['up{job != "$job"}', 'up{job != "a.b"}'],
    ['up{job=~`$jobs|x`}', 'up{job=~`(a\\.b|c)|x`}'],
    ['up{a!~"$by",b=~"x$by",c=~"$by$by"}', 'up{a!~"job|code",b=~"x(job|code)",c=~"(job|code)(job|code)"}'],
    ['label_replace(up, "a", "$1", "b", "$by")', 'label_replace(up, "a", "$1", "b", "(job|code)")'],
    ['up{job=~"$all"}', 'up{job=~".+"}'],
    ['up{code=~"$code"}', 'up{code=~"5.."}'],
    ['up{code=~"${code:regex}"}', String.raw`up{code=~"5\\.\\."}`],
    ['up{a="$odd"}', String.raw`up{a="x\"y'\\z"}`],
    [`up{a='$odd'}`, String.raw`up{a='x"y\'\\z'}`],
    [String.raw`up{a=~"\"$job"}`, String.raw`up{a=~"\"a\\.b"}`],
    ['up{cluster="$none"}', 'up{cluster=""}'],
    ['sum by ($by) (${name}_total)', 'sum by (job,code) (http_total)'],
    ['$name_total', '$name_total'],
    ['label_replace(up, "a", "$1", "job", "(.*)$")', 'label_replace(up, "a", "$1", "job", "(.*)$")'],
    [`# don't use $job\nsum by ($by) (up)`, `# don't use $job\nsum by (job,code) (up)`],
  ])('in the query %s', (query, want) => {
    expect(fill(query, scope)).toBe(want)
  })

  test('titles use display names', () => {
    expect(interpolate('$jobs on ${all}, $unknown', scope)).toBe('a.b + c on All, $unknown')
  })

  test('URLs use encoded values', () => {
    expect(address('/d?a=$odd&b=$jobs&c=$all', scope)).toBe(`/d?a=x%22y'%5Cz&b=a.b,c&c=%24__all`)
  })
})

describe('built-in variables', () => {
  test('describe the time range and step', () => {
    const fixed = withTimes(new Map(), { range: 3600, end: 10_000 }, 30, 15, 99_999)
    expect(fill('$__interval $__interval_ms $__range $__range_s $__range_ms $__from $__to', fixed)).toBe('30s 30000 1h 3600 3600000 6400000 10000000')
    expect(fill('$__to', withTimes(new Map(), { range: 3600, end: null }, 30, 15, 99_999))).toBe('99999000')
  })

  test.each([[15, '1m'], [300, '5m15s']])('with a step of %s s, $__rate_interval and auto are %s', (step, want) => {
    const all = withTimes(new Map([['window', custom('auto')], ['mode', fromData('auto')]]), { range: 3600, end: null }, step, 15, 0)
    expect(fill('$__rate_interval $window $mode', all)).toBe(`${want} ${want} auto`)
  })
})

describe('selection', () => {
  vi.stubGlobal('Worker', FakeWorker)
  const pods = (n: number): string[] => Array.from({ length: n }, (_, i) => `p${i}`)

  /** Resolves variables against a server that returns label values by selector. */
  async function resolve(variables: Variable[], inURL: Record<string, string[]> = {}, previous?: Scope): Promise<Scope> {
    const values: Record<string, string[]> = { 'up': ['node10', 'node2', 'db1'], 'up{job="node2"}': ['host:9100'], many: pods(1500), huge: pods(20_000) }
    const server = { answer: (_: string, params: Params) => Promise.resolve({ data: values[String(params['match[]'])]?.slice(0, Number(params.limit)) ?? [] }) }
    return scopeOf(server, variables, name => inURL[name] ?? [], { range: 3600, end: null }, new AbortController().signal, previous)
  }
  const job: Variable = { name: 'job', label: 'job', match: 'up' }

  test.each<[string, Partial<Variable>, string[], string[]]>([
    ['the first value by default', {}, [], ['db1']],
    ['All if offered, in natural order', { all: true }, [], ['db1', 'node2', 'node10']],
    ['the defaults that exist', { default: ['removed', 'node2'] }, [], ['node2']],
    ['the URL over the default', { default: ['node2'] }, ['node10'], ['node10']],
    ['the capture group of regex', { regex: 'node(\\d+)' }, [everything], ['2', '10']],
  ])('uses %s', async (_, options, inURL, want) => {
    expect((await resolve([{ ...job, ...options }], { job: inURL })).get('job')?.values).toEqual(want)
  })

  test('All lists every value, and reports if it cannot', async () => {
    const all = await resolve(['many', 'huge'].map(match => ({ name: match, label: 'pod', match, all: true })))
    expect(fill('other{pod=~"$many"}', all)).toBe(`other{pod=~"${pods(1500).join('|')}"}`)
    expect([all.get('many')?.truncated, all.get('huge')?.truncated]).toEqual([false, true])
  })

  test('fixed filters apply to the values of labels and to all selectors', async () => {
    const server = { answer: (_: string, params: Params) => Promise.resolve({ data: params['match[]'] === 'up{"node"=~"|n1"}' ? ['own'] : ['foreign', 'own'] }) }
    const filtered = await scopeOf(server, [job], () => [], { range: 3600, end: null }, new AbortController().signal, undefined, ['node|=~||n1'])
    expect(queryOf('a{job="$job"} / b', filtered)).toBe('a{job="own","node"=~"|n1"} / b{"node"=~"|n1"}')
  })

  test('All without values matches series without the label', async () => {
    expect(fill('none{job=~"$job"}', await resolve([{ ...job, match: 'none', all: true }]))).toBe('none{job=~""}')
  })

  test.each([['node2', 'node2'], ['removed', 'db1']])('a refresh turns the default selection %s into %s', async (before, want) => {
    expect(fill('$job', await resolve([job], {}, new Map([['job', fromData(before)]])))).toBe(want)
  })

  test('the URL cannot override a constant', async () => {
    expect(fill('$env', await resolve([{ name: 'env', constant: 'prod' }], { env: ['dev'] }))).toBe('prod')
  })

  const chain: Variable[] = [
    job,
    { name: 'instance', label: 'instance', match: 'up{job="$job"}' },
    { name: 'other', label: 'zone', match: 'up{job="$jobs"}' },
    { name: 'device', label: 'device', match: 'disk{instance="${instance}"}' },
  ]

  test('a variable can refer to an earlier one', async () => {
    expect(fill('$instance', await resolve(chain, { job: ['node2'] }))).toBe('host:9100')
  })

  test('a change resets direct and indirect dependents', () => {
    expect(dependents(chain, 'job').map(v => v.name)).toEqual(['instance', 'device'])
  })
})
