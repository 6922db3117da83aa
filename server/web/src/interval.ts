import { serverNow } from './clock'
import { matcher } from './matchers'
import { parser } from './promql'
import type { Labels, Matrix } from './result'
import type { Server } from './server'
import type { Span } from './span'

/** The scrape interval in seconds that is assumed unless the samples are further apart. */
export const defaultInterval = 15

const lookback = 900 // seconds of samples to examine
const maxSelectors = 3 // per panel
const maxJobs = 3 // per selector

/** Returns the distinct series selectors of the queries, those with a range first unless they are omitted. */
export function selectorsOf(queries: string[], withRanges = true): string[] {
  const ranged: string[] = []
  const plain: string[] = []
  for (const query of queries) parser.parse(query).iterate({
    enter: n => {
      if (n.name === 'VectorSelector') (n.node.parent?.name === 'MatrixSelector' ? ranged : plain).push(query.slice(n.from, n.to))
    },
  })
  return [...new Set([...withRanges ? ranged : [], ...plain])].slice(0, maxSelectors)
}

/** Returns the median distance of timestamps in whole seconds, which missed scrapes and jitter do not affect. */
export function medianGap(times: number[]): number {
  const gaps = times.slice(1).map((t, i) => t - (times[i] ?? t)).sort((a, b) => a - b)
  return Math.round(gaps[(gaps.length - 1) >> 1] ?? 0)
}

interface Series { metric: Labels, value?: [number, string], values?: [number, string][], histograms?: [number, object][] }

/** Returns the longest scrape interval among the jobs that a selector matches at a time, or 0 if there are too few samples. */
async function detect(server: Server, selector: string, time: number, signal?: AbortSignal): Promise<number> {
  const evaluate = async (query: string): Promise<Series[]> =>
    ((await server.answer('query', { query, time: String(time) }, signal, true)).data as { result: Series[] }).result
  const sparsest = await evaluate(`bottomk(${maxJobs}, topk by (job) (1, count_over_time(${selector}[${lookback}s]) > 1))`)
  const intervals = await Promise.all(sparsest.map(async ({ metric, value }) => {
    if (Number(value?.[1]) >= lookback / defaultInterval - 1) return defaultInterval
    // A low count can also mean that the series is new, so its timestamps decide.
    const matchers = Object.entries(metric).map(([name, v]) => `${matcher(name, '=', v)},`).join('')
    const one = selector.includes('{') ? selector.replace('{', () => `{${matchers}`) : `${selector}{${matchers}}`
    const [series] = await evaluate(`${one}[${lookback}s]`)
    return medianGap((series?.values ?? series?.histograms ?? []).map(([t]) => t))
  }))
  return Math.max(0, ...intervals)
}

/** Detects the interval at the end of the span or, if the series have no samples there, earlier in it. It returns 0 if there are too few samples. */
export async function detectIn(server: Server, selectors: string[], span: Span, signal?: AbortSignal): Promise<number> {
  const end = Math.floor(span.end ?? serverNow())
  for (const back of span.range > lookback ? [0, span.range / 2, span.range - lookback] : [0]) {
    // A selector that fails here also fails in the panel's query, which shows the error.
    const found = Math.max(...await Promise.all(selectors.map(s => detect(server, s, end - back, signal).catch(() => 0))))
    if (found > 0) return found
  }
  return 0
}

const historyWindows = 24 // that are counted per time range
const maxHistoryRange = 7 * 86400 // seconds; the step of a longer range exceeds every interval that can be detected
const sparseShare = 0.6 // of the expected samples; a range of four intervals has too few only below a half

/** Returns the longest scrape interval in the parts of a span that have fewer samples than a known interval gives, or 0 if there are none. */
export async function detectSparseHistory(server: Server, selectors: string[], span: Span, interval: number, signal?: AbortSignal): Promise<number> {
  if (span.range > maxHistoryRange) return 0
  const end = Math.floor(span.end ?? serverNow())
  const range = { start: String(end - span.range), end: String(end), step: String(Math.max(60, Math.ceil(span.range / historyWindows))) }
  const intervals = await Promise.all(selectors.map(async selector => {
    const query = `min(max by (job) (count_over_time(${selector}[${lookback}s]) > 2)) < ${sparseShare * lookback / interval}`
    const { data } = await server.answer('query_range', { query, ...range }, signal, true)
    const times = ((data as Matrix).result[0]?.values ?? []).map(([t]) => t)
    // A new series or an outage also has a low count, so the timestamps in the first, middle and last of these windows decide.
    const examined = new Set([times[0], times[times.length >> 1], times.at(-1)].flatMap(t => t ?? []))
    return Promise.all([...examined].map(t => detect(server, selector, t, signal)))
  }))
  return Math.max(0, ...intervals.flat())
}
