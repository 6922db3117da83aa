import { expect, test, vi } from 'vitest'
import type { Params } from '../server'
import { dependents, scopeOf } from './choices'
import { FakeWorker } from './fakeworker'
import { extract } from './grafanaregex'
import type { Variable } from './model'
import { fill, type Scope } from './variables'

vi.stubGlobal('Worker', FakeWorker)

const instances = ['web-1:9100', 'web-2:9100', 'webhook.a:80', 'db:5432']
const scope: Scope = new Map(Object.entries({
  hosts: { values: ['db', 'webhook.a'], shown: [] }, pattern: { values: ['web-.'], shown: [] }, all: { values: [], shown: [], pattern: '.+' },
}))

test.each([
  ['/web-/', 'web-1:9100 web-2:9100'],
  ['/WEB-1/i', 'web-1:9100'],
  ['/WEB-1/', ''],
  [String.raw`/\bweb\b/`, 'web-1:9100 web-2:9100'],
  ['/^(?!web)/', 'db:5432'],
  ['/([^:]+):/', 'web-1 web-2 webhook.a db'],
  ['web', ''],
  ['d(.*)', 'b:5432'],
  [String.raw`/-(\d)|(db)/`, '1 2'],
  [String.raw`/(\d)[:2]/g`, '1 2 3'],
  ['/([bd])/gy', 'd b'],
  ['/w/y', 'web-1:9100 web-2:9100 webhook.a:80'],
  ['/^$hosts:/', 'webhook.a db'], // as in Grafana, several values form a capture group
  ['/${pattern}/', ''],
  ['/${pattern:raw}/', 'web-1:9100 web-2:9100'],
  ['/^$all:80$/', 'webhook.a:80'],
])('the regex %s', async (regex, want) => {
  expect((await extract(instances, regex, scope)).map(([value]) => value).join(' ')).toBe(want)
})

test.each([
  ['/(?<text>db):(?<value>.*)/', '5432', 'db'],
  ['/(?<text>db):(.*)/', 'db', 'db'],
  ['/(?<value>5432)|(?<text>db)/g', '5432', 'db'],
])('the named groups of %s', async (regex, value, text) => {
  expect(await extract(instances, regex, scope)).toEqual([[value, text]])
})

const queries: string[] = []
function resolve(v: Omit<Variable, 'name'>, inURL: string[] = []): Promise<Scope> {
  const answer = (path: string, { query = '' }: Params): Promise<{ data: unknown }> => {
    queries.push(String(query))
    const vector = { resultType: 'vector', result: instances.map((instance, i) => ({ metric: { __name__: 'info', instance, job: 'a' }, value: [1000, String(i)] })) }
    return Promise.resolve({ data: path !== 'query' ? instances : query === '7' ? { resultType: 'scalar', result: [1000, '7'] } : vector })
  }
  return scopeOf({ answer }, [{ name: 'v', ...v }], () => inURL, { range: 3600, end: 1000 }, new AbortController().signal)
}

test.each<[Omit<Variable, 'name'>, string]>([
  [{ query: 'info', grafanaRegex: '/instance="(web-[^"]*)"/', all: true }, 'x{instance=~"web-1:9100|web-2:9100"}'],
  [{ query: 'info', grafanaRegex: '/^info{instance="db:5432",job="a"} (.+) 1000000$/' }, 'x{instance=~"3"}'],
  [{ query: '7', grafanaRegex: '/.*/' }, 'x{instance=~"7"}'],
  [{ label: 'instance', grafanaRegex: '/DB/i', all: true }, 'x{instance=~"db:5432"}'],
  [{ query: 'info', grafanaRegex: '/"(...)/', all: true, sort: 'query' }, 'x{instance=~"web|db:"}'],
  [{ label: 'instance', regex: 'web-.', sort: 'descending' }, 'x{instance=~"web-2"}'],
  [{ query: 'info', regex: '[12]', all: true }, 'x{instance=~"1|2"}'],
])('the variable %j selects %s', async (v, want) => {
  expect(fill('x{instance=~"$v"}', await resolve(v))).toBe(want)
})

test('a value in the URL has the display name of its first match', async () => {
  expect((await resolve({ label: 'instance', grafanaRegex: '/(?<text>.+):(?<value>.+)/' }, ['9100'])).get('v')).toMatchObject({ values: ['9100'], shown: ['web-1'] })
})

test('All in the URL selects all values unless it is a value', async () => {
  expect(fill('$v', await resolve({ values: ['a', 'b'], all: true }, ['All']))).toBe('a,b')
  expect(fill('$v', await resolve({ values: ['a', 'All'], all: true }, ['All']))).toBe('All')
})

test('the query of a variable can use built-in variables', async () => {
  await resolve({ query: 'max_over_time(info[$__range] @ $__to)' })
  expect(queries.at(-1)).toBe('max_over_time(info[1h] @ 1000000)')
})

test.each(['/(/', '/a'])('the invalid regex %s is reported with its variable', async grafanaRegex => {
  await expect(resolve({ label: 'instance', grafanaRegex })).rejects.toThrow(/^variable v: /)
})

test('a variable depends on those in its regex', () => {
  expect(dependents([{ name: 'b', label: 'b', grafanaRegex: '/$a/' }], 'a')).toHaveLength(1)
})
