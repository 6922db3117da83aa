import { describe, expect, test } from 'vitest'
import { assemble, Result } from '../result'
import { scopeOf } from './choices'
import { tableOf } from './columns'
import { add, duplicate, edited, fresh, list, listText, rebased, type Draft } from './drafts'
import { shown } from './looks'
import { nameOf, type Dashboard, type Panel, type Row, type Variable } from './model'
import { place } from './place'
import { changeQueries, removeVariable, renameVariable } from './references'
import { findPanel } from './repeat'
import { putSelection, selectionOf } from './selection'
import type { Scope } from './variables'

describe('adding and removing queries', () => {
  const queries = (): Panel['queries'] & object => ['a', 'b', 'c'].map(expr => ({ expr }))

  /** Returns the unit of the override of each query, by expression. */
  const units = (p: Panel): unknown => Object.fromEntries((p.queries ?? []).map((q, i) => [q.expr, p.overrides?.find(o => o.query === nameOf(q, i))?.unit]))

  test.each(['graph', 'table'] as const)('the overrides of a %s stay with their queries', type => {
    const panel: Panel = { type, queries: queries(), overrides: [{ query: 'A', unit: 'ua' }, { query: 'B', unit: 'ub' }, { query: 'C', unit: 'uc' }, { name: 'x' }] }
    changeQueries(panel, all => all.splice(0, 1))
    changeQueries(panel, all => all.push({ expr: 'd' }))
    expect(units(panel)).toEqual({ b: 'ub', c: 'uc', d: undefined })
    expect(panel.overrides).toHaveLength(3)
  })

  test('a query does not get the name of another one', () => {
    const panel: Panel = { type: 'graph', queries: [{ name: 'Z', expr: 'z' }, { expr: 'b' }, { name: 'A', expr: 'a' }], overrides: [{ query: 'A', unit: 'ua' }, { query: 'B', unit: 'ub' }] }
    changeQueries(panel, all => all.splice(0, 1))
    expect(units(panel)).toEqual({ a: 'ua', b: 'ub' })
  })

  const columnsOf = (panel: Panel): unknown => tableOf(panel, assemble([new Result(1)], () => '', 0, 0, 1).rows).columns.map(c => [c.name, c.show.unit])

  test('the columns of a table keep their titles', () => {
    const panel: Panel = { type: 'table', queries: queries(), transformations: [{ type: 'organize', rename: { A: 'CPU', B: 'Memory', C: 'Disk' } }] }
    changeQueries(panel, all => all.splice(0, 1))
    changeQueries(panel, all => all.splice(1, 1))
    expect(columnsOf(panel)).toEqual([['Memory', '']])
  })

  test('the only column of a table keeps its title and override when another is added', () => {
    const panel: Panel = { type: 'table', queries: [{ expr: 'a' }], transformations: [{ type: 'organize', rename: { Value: 'CPU' } }], overrides: [{ query: 'A', unit: 'ratio' }] }
    expect(columnsOf(panel)).toEqual([['CPU', 'ratio']])
    changeQueries(panel, all => all.push({ expr: 'b' }))
    expect(columnsOf(panel)).toEqual([['CPU', 'ratio'], ['B', '']])
  })
})

describe('references to a variable', () => {
  const dashboardWith = (name: string): Dashboard => ({
    title: 'job',
    variables: [{ name, label: 'job' }, { name: 'jobs', label: 'pod', match: `up{job="$${name}"}` }, { name: 'price', values: ['$job'] }],
    annotations: [{ name: 'job', query: `deploy{job=~"\${${name}:regex}"}` }],
    links: [{ title: 'More', dashboard: 'other', variables: { job: `$${name}`, values: `$${name}`, repeat: 'job' } }],
    rows: [{ repeat: name, panels: [{ type: 'graph', title: `\${${name}}s of $jobs`, repeat: name, minStep: `$${name}`, queries: [{ expr: `up{job="$${name}",a="$job_id"}`, intervalVariable: name }] }] }],
  })

  test('follow a new name', () => {
    const dashboard = dashboardWith('job')
    renameVariable(dashboard, 'job', 'service')
    expect(dashboard).toEqual(dashboardWith('service'))
  })

  test('do not make the dashboard invalid after its removal', () => {
    const dashboard = dashboardWith('job')
    removeVariable(dashboard, 'job')
    expect(dashboard.variables?.map(v => v.name)).toEqual(['jobs', 'price'])
    expect(JSON.stringify(dashboard.rows)).not.toMatch(/repeat|minStep|intervalVariable/)
  })
})

test('a shared link gives the recipient the values of the sender', async () => {
  const variables: Variable[] = [
    { name: 'host', label: 'host' }, { name: 'pod', label: 'pod', all: true }, { name: 'env', constant: 'prod' },
    { name: 'text', textbox: '' }, { name: 'filters', filters: true }, { name: 'chosen', values: ['a', 'b', 'c'], multi: true },
  ]
  const resolve = (values: string[], p: URLSearchParams): Promise<Scope> =>
    scopeOf({ answer: () => Promise.resolve({ data: values }) }, variables, name => p.getAll(`var-${name}`), { range: 60, end: null }, new AbortController().signal)

  const link = new URLSearchParams('var-chosen=b&var-chosen=c')
  putSelection(link, selectionOf(variables, await resolve(['web-2'], link)))
  const received = await resolve(['web-1', 'web-2'], link)
  expect([...received.values()].map(v => v.shown)).toEqual([['web-2'], ['All'], ['prod'], [''], [], ['b', 'c']])
  expect(link.has('var-env')).toBe(false)
})

test.each([
  ['0.0', '0.0'], ['0.1', '0.1:10.0.0.1'], ['0.1:b', '0.1:b'], ['0.1:gone', null], ['0.2', '0.2'], ['0.3', null],
  ['1.0', '1:10.0.0.1.0'], ['1:b.0', '1:b.0'], ['1:gone.0', null], ['2.0', null], ['1', null], ['x', null],
])('the editor shows the panel %s as %s', (wanted, want) => {
  const rows: Row[] = [{ panels: [fresh, { ...fresh, repeat: 'host' }, { ...fresh, repeat: 'none' }] }, { repeat: 'host', panels: [fresh] }]
  const scope: Scope = new Map([['host', { values: ['10.0.0.1', 'b'], shown: ['All'] }], ['none', { values: [], shown: [] }]])
  expect(findPanel(rows, scope, wanted, true)).toBe(want)
})

test.each<[Row, string]>([[{}, '0.1'], [{ collapsed: true }, '1.0'], [{ repeat: 'host' }, '1.0']])('a panel that follows the row %j is added at %s', (row, want) => {
  expect(add({ title: '', rows: [{ ...row, panels: [fresh] }] }, fresh)).toBe(want)
})

test('the copy of a panel is below it', () => {
  const row: Row = { panels: [{ ...fresh, left: 0, top: 0 }, { ...fresh, left: 0, top: 8 }] }
  duplicate(row, 0)
  expect(place(row.panels ?? []).map(p => p.top)).toEqual([0, 8, 16])
})

test('a draft is touched by a change, and by one that a save did not include', () => {
  const draft: Draft = { id: 'new-1', team: '', version: '', unnamed: true, untouched: true, dashboard: { title: 'A' } }
  expect(edited(draft, d => d.dashboard.title = 'A').untouched).toBe(true)
  const later = edited(draft, d => d.dashboard.title = 'B')
  expect(later.untouched).toBeUndefined()

  const saved = { ...draft, id: 'a-1', version: '7' }
  expect(rebased(later, saved)).toMatchObject({ id: 'a-1', version: '7', unnamed: false, untouched: false, dashboard: { title: 'B' } })
  expect(rebased(draft, saved).untouched).toBe(true)
  expect(rebased({ ...draft, shared: true }, saved).untouched).toBe(false)
})

test('an item of a list keeps its commas', () => {
  expect(list(listText(['job,code', 'pod']))).toEqual(['job,code', 'pod'])
})

test.each([
  [270_553_174_016, 'decimal bytes', '270.553 GB'], [2 ** 30, 'bytes', '1 GiB'], [512, 'bytes', '512 B'], [0.0123456789, 'seconds', '12.3457 ms'],
  [1_234_567, '', '1,234,567'], [0.99989, 'ratio', '99.989 %'],
])('a table shows %d %s as %s', (value, unit, want) => {
  expect(shown(value, {}, unit, 0).text).toBe(want)
})
