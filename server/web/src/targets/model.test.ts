import { expect, test } from 'vitest'
import { addressOf, linesOf, poolsOf, summarize, type ActiveTarget, type Filters } from './model'

const target = (scrapePool: string, scrapeUrl: string, more: Partial<ActiveTarget> = {}): ActiveTarget =>
  ({ scrapePool, scrapeUrl, labels: {}, discoveredLabels: {}, health: 'up', lastError: '', lastScrape: '', lastScrapeDuration: 0, scrapeInterval: '', scrapeTimeout: '', ...more })

const active = [
  target('api', 'a1', { labels: { zone: 'eu' }, node: 'n2' }), target('api', 'a2', { labels: { zone: 'eu-2' } }),
  target('db', 'd1'), target('db', 'd2', { lastError: 'series limit' }), target('db', 'd3', { health: 'down', lastError: 'timeout' }),
]
const gone = { scrapePool: 'api', discoveredLabels: { __address__: 'x' } }
const pools = poolsOf(['api', 'db', 'empty'], active, { activeTargets: [], droppedTargets: [gone, gone], droppedTargetCounts: { api: 2 } })

test.each<[Partial<Filters>, string]>([
  [{}, 'db d3 d2 d1 api a1 a2 empty'], [{ health: 'down' }, 'db d3'], [{ health: 'error' }, 'db d2'], [{ health: 'dropped' }, 'api x x'],
  [{ search: 'zone=eu' }, 'api a1'], [{ search: 'TIMEOUT' }, 'db d3'], [{ search: 'n2' }, 'api a1'], [{ pool: 'empty' }, 'empty'], [{ pool: 'api', health: 'down' }, ''],
])('the filters %j list %j', (filters, want) => {
  const lines = linesOf(pools, { search: '', health: '', pool: '', ...filters })
  expect(lines.map(l => l.target ? addressOf(l.target) : l.pool.name).join(' ')).toBe(want)
  expect(new Set(lines.map(l => l.key)).size).toBe(lines.length)
})

test('a summary names up to three pools', () => {
  expect(summarize(active, 'unknown')).toBeNull()
  expect(summarize([...active, ...['e', 'f', 'g'].map(name => target(name, '', { health: 'down' }))], 'down'))
    .toEqual({ count: 4, targets: '4 of 8 scrape targets', pools: 'db, e, f and 1 other pool' })
})
