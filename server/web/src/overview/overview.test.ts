import { expect, test } from 'vitest'
import { active, type Group, type Rule } from '../alerts/rules'
import type { Objective } from '../alerts/slo'
import type { Dashboard, Entry, Panel } from '../dashboards/model'
import type { Labels } from '../result'
import { ServerError, type Params } from '../server'
import type { Client } from './cost'
import { discover, probesOf } from './discovery'
import { affordableGraph, incidentsOf, narrowed } from './incidents'
import { alertSummary, atRisk, hasOnlyOwnMetrics, sloSummary, targetSummary, userMetrics } from './summary'

const period = { start: 1000, end: 2800 }
const { signal } = new AbortController()

/** Returns a server with dashboards and a number of series per selector. It fails for any request that would read samples. */
function fakeServer(series: Record<string, number>, dashboards: [Partial<Entry> & { id: string }, Dashboard | null][] = []): Client {
  const respond = (path: string, params: Params): unknown => {
    if (path === 'dashboards') return { dashboards: dashboards.map(([entry]) => ({ source: 'stored', title: entry.id, ...entry })) }
    if (path === 'label/host/values') return ['a', 'b']
    if (path === 'series') {
      const total = [params['match[]'] ?? []].flat().reduce((sum, selector) => sum + (series[selector.replace('{}', '')] ?? 0), 0)
      expect(Number(params.limit)).toBeLessThanOrEqual(1001)
      return Array.from({ length: Math.min(total, Number(params.limit)) })
    }

    const [, dashboard] = dashboards.find(([{ id }]) => path.startsWith(`dashboards/${id}?`)) ?? []
    if (dashboard === undefined) throw new TypeError(`unexpected request for ${path}`)
    if (dashboard === null) throw new ServerError(404, 'not_found', 'deleted')
    return { dashboard }
  }
  return { answer: (path, params) => Promise.resolve().then(() => ({ data: respond(path, params) })) }
}

const graph = (expr: string, more: Partial<Panel> = {}): Panel => ({ type: 'graph', queries: [{ expr }], ...more })
const board = (...panels: Panel[]): Dashboard => ({ title: '', rows: [{ panels }] })
const search = (server: Client) => discover({ server, team: 'shop', ownFilters: ['job|=|strandline'], period, signal })

test('dashboards with data are sorted by relevance, and the first two are previewed', async () => {
  const found = await search(fakeServer({ orders: 3, 'head_series{"job"="strandline"}': 1 }, [
    [{ id: 'server', source: 'shipped', tags: ['strandline'] }, board(graph('head_series'))],
    [{ id: 'shared', team: 'bank' }, board(graph('orders'))],
    [{ id: 'empty', team: 'shop' }, board(graph('nothing'))],
    [{ id: 'deleted', team: 'shop' }, null],
    [{ id: 'team', team: 'shop' }, board(graph('sum(rate(orders[$__rate_interval]))'))],
  ]))
  expect(found.withData.map(e => e.id)).toEqual(['team', 'shared', 'server'])
  expect(found.previews.map(p => p.entry.id)).toEqual(['team', 'shared'])
})

test('the dashboards of an embedding program are previewed', async () => {
  const found = await search(fakeServer({ orders: 3 }, [[{ id: 'go', source: 'shipped' }, board(graph('orders'))], [{ id: 'service', source: 'shipped' }, board(graph('orders'))]]))
  expect(found.previews.map(p => p.entry.id)).toEqual(['service'])
})

test('only panels that have data and are cheap are previewed', async () => {
  const dashboard: Dashboard = {
    ...board(
      graph('sum(requests)'),
      graph('orders', { range: '30d' }),
      graph('increase(orders[7d])'),
      graph('requests{host="$host"}'),
      graph('nothing', { type: 'number' }),
      graph('orders', { type: 'gauge' }),
    ),
    variables: [{ name: 'host', label: 'host', match: 'requests' }],
  }
  const { previews } = await search(fakeServer({ requests: 1_000_000, 'requests{host="a"}': 1000, orders: 3 }, [[{ id: 'big' }, dashboard]]))
  expect(previews.map(p => [p.stats.map(s => s.id), p.graphs.map(g => g.id)])).toEqual([[['0.5'], ['0.3']]])
})

test('a dashboard whose variables run queries is listed without panels', async () => {
  const dashboard = { ...board(graph('orders')), variables: [{ name: 'top', query: 'topk(5, requests)' }] }
  const found = await search(fakeServer({ orders: 3 }, [[{ id: 'top' }, dashboard]]))
  expect([found.withData.length, found.previews.length]).toEqual([1, 0])
})

test('the number of dashboards that are checked is limited', async () => {
  const many = Array.from({ length: 50 }, (_, i): [{ id: string }, Dashboard] => [{ id: `d${i}` }, board(graph('orders'))])
  const found = await search(fakeServer({ orders: 3 }, many))
  expect([found.withData.length, found.unchecked]).toEqual([20, 30])
})

test('probes keep only constant matchers', () => {
  const dashboard = board(graph('rate(cpu{job="$job",mode="idle",instance=~"${host}"}[$__rate_interval]) / cores{node!=""}'), graph('{__name__="$metric"}'))
  expect(probesOf(dashboard)).toEqual(['cpu{mode="idle",}', 'cores{node!=""}'])
})

/** Returns the alerts of some rules. Each alert has its labels, and the second at which it began. */
function alertsOf(rules: Record<string, [Labels, number, 'pending'?][]>, query = 'queue > 10') {
  const all = Object.entries(rules).map(([name, alerts]) => ({
    name, query, alerts: alerts.map(([labels, at, state = 'firing']) => ({ labels: { alertname: name, ...labels }, state, activeAt: new Date(at * 1000).toISOString(), value: '1' })),
  }))
  return active([{ rules: all as unknown as Rule[] } as Group])
}

test('firing alerts are grouped by rule, and sorted by silence, severity and age', () => {
  const alerts = alertsOf({
    Watchdog: [[{ severity: 'none' }, 90]],
    Old: [[{ severity: 'warning' }, 10]],
    Muted: [[{ severity: 'critical', pod: 'muted' }, 80]],
    New: [[{}, 50]],
    Waiting: [[{ severity: 'critical' }, 99, 'pending']],
    Down: [[{ severity: 'critical', pod: 'muted' }, 7], [{ severity: 'critical', pod: 'a' }, 5]],
  })
  const incidents = incidentsOf(alerts, labels => labels.pod === 'muted')
  expect(incidents.map(i => [i.from.rule.name, i.others.length, i.silenced])).toEqual([
    ['Down', 1, false], ['New', 0, false], ['Old', 0, false], ['Watchdog', 0, false], ['Muted', 0, true],
  ])
  expect(incidents[0]?.lead.labels.pod).toBe('a')
})

test('a graph is narrowed to the labels of its alert only if that keeps its values', () => {
  expect(narrowed('sum by (pod) (errors{path="on"}) / sum by (pod) (requests) > 0.1', { pod: 'a', strandline_team: 'shop' })).toEqual([
    { expr: 'sum by (pod) (errors{path="on","pod"="a"}) / sum by (pod) (requests{"pod"="a"})', limit: 0.1 },
  ])
  for (const query of ['used / on () group_left sum(used) > 0.5', 'topk(1, queue) > 1', 'label_replace(queue, "pod", "a", "", "") > 1', 'a > 1 or sum(b) > 1']) {
    expect(narrowed(query, { pod: 'a' }), query).toBeNull()
  }
})

test('an alert that reads too many series is not graphed', async () => {
  const server = fakeServer({ queue: 1_000_000, 'queue{"pod"="a"}': 1 })
  const graphOf = (labels: Labels, query: string) =>
    Promise.all(incidentsOf(alertsOf({ Full: [[labels, 1]] }, query), () => false).map(i => affordableGraph(server, i, period, signal)))
  expect(await graphOf({ pod: 'a' }, 'queue > 10')).toEqual([[{ expr: 'queue{"pod"="a"}', limit: 10 }]])
  expect(await graphOf({}, 'sum(queue) > 10')).toEqual([[]])
})

test('alerts are ok only if every rule is evaluated successfully', () => {
  expect(alertSummary([], [{ health: 'ok' }]).state).toBe('ok')
  expect(alertSummary([], [{ health: 'ok' }, { health: 'unknown' }]).state).toBe('unknown')
  expect(alertSummary([], [{ health: 'err' }])).toEqual({ state: 'ticket', headline: 'None firing', detail: '1 rule, 1 rule failing' })
  expect(alertSummary([{ state: 'firing' }, { state: 'pending' }], [{ health: 'ok' }])).toEqual({ state: 'failing', headline: '1 firing', detail: '1 rule, 1 alert pending' })
})

test('SLOs at risk are sorted by urgency', () => {
  const slo = (name: string, state: Objective['state'], left: number | null) =>
    ({ name, state, error_budget: { total: 0.001, left }, exhaustion_estimate: { state: 'not_running_out' as const } })
  const all = [slo('fine', 'ok', 0.9), slo('low', 'ok', 0.1), slo('new', 'no_data', null), slo('slow', 'ticket', 0.5), slo('fast', 'page', 0.8)]
  expect(atRisk(all).map(o => o.name)).toEqual(['fast', 'slow', 'low'])
  expect(sloSummary(all)).toEqual({ state: 'failing', headline: '3 at risk', detail: '5 SLOs, 1 without data' })
  expect(atRisk([{ ...slo('burning', 'ok', 0.9), exhaustion_estimate: { state: 'running_out', seconds: 3600 } as never }])).toHaveLength(1)
  expect(atRisk([{ ...slo('steady', 'ok', 0.9), exhaustion_estimate: { state: 'not_running_out' } as never }])).toHaveLength(0)
  expect(sloSummary([slo('new', 'no_data', null)]).state).toBe('unknown')
  expect(sloSummary([{ ...slo('frozen', 'no_data', 0.9), missing_selectors: ['a'] }]).headline).toBe('1 at risk')
})

test('any other metric or job means that data arrives', () => {
  const own = ['ALERTS', 'go_goroutines', 'strandline_head_series', 'up']
  expect(hasOnlyOwnMetrics(own, ['strandline'])).toBe(true)
  expect(hasOnlyOwnMetrics([], [])).toBe(true)
  expect(hasOnlyOwnMetrics([...own, 'uploads'], ['strandline'])).toBe(false)
  expect(hasOnlyOwnMetrics(own, ['api', 'strandline'])).toBe(false)
})

test('the metrics of the scraper are not listed as those of the user', () => {
  expect(userMetrics(['node_load1', 'prometheus_sd_failed_configs', 'prometheus_target_sync_failed_total'])).toEqual(['node_load1'])
})

test.each([
  [0, 50, 0, 0, 'ok', 'All up'],
  [2, 50, 0, 0, 'failing', '2 down'],
  [0, 50, 3, 0, 'ticket', '3 silent'],
  [0, 50, 50, 1, 'failing', '50 silent'],
  [1, 50, 50, 1, 'failing', '1 down, 50 silent'],
  [0, 0, 50, 1, 'failing', '50 silent'],
  [0, 0, 0, 0, 'unknown', 'No targets'],
])('%i of %i targets down, with %i silent targets and %i silent senders', (down, total, targets, senders, state, headline) => {
  expect(targetSummary(down, total, { targets, senders: Array.from({ length: senders }) })).toMatchObject({ state, headline })
})
