import { loosely, matcher } from './matchers'
import { duration, seconds, type Unit } from './format'
import { detectIn } from './interval'
import { parser } from './promql'
import type { Labels } from './result'
import type { Server } from './server'
import type { Span } from './span'

/** Why there is nothing to see, and queries that may give something. */
export interface Hint { text: string, unknownMetric?: boolean, instead: { name: string, query: string }[] }

interface Name { name: string, from: number, to: number }

/** The metrics that a query names, each once. */
function metrics(query: string): Name[] {
  const found = new Map<string, Name>()
  parser.parse(query).iterate({
    enter: n => {
      if (n.name !== 'Identifier' || n.node.parent?.name !== 'VectorSelector') return
      const name = query.slice(n.from, n.to)
      if (!found.has(name)) found.set(name, { name, from: n.from, to: n.to })
    },
  })
  return [...found.values()]
}

/** Checks whether the first range selector is too short to contain two samples, which functions such as rate require. */
async function suggestRange(server: Server, query: string, span: Span): Promise<Hint | null> {
  const cursor = parser.parse(query).cursor()
  while (cursor.name !== 'MatrixSelector') if (!cursor.next()) return null
  const [, selector = '', text = ''] = /^(.*)\[(\w+)\]$/s.exec(query.slice(cursor.from, cursor.to)) ?? []
  const range = seconds(text)
  if (range === null) return null
  const interval = await detectIn(server, [selector], span)
  if (range >= 2 * interval) return null
  const longer = `[${duration(4 * interval)}]`
  return {
    text: `The scrape interval is ${duration(interval)}, so [${text}] contains too few samples. Use a longer range, such as`,
    instead: [{ name: longer, query: query.replaceAll(`[${text}]`, longer) }],
  }
}

/** Explains an empty result: an unknown metric, with similar names, or a range that is too short. */
export async function suggest(server: Server, query: string, span: Span): Promise<Hint | null> {
  const named = metrics(query).slice(0, 5)
  for (const { name, from, to } of named) {
    const ask = async (m: string): Promise<string[]> => await server.ask('label/__name__/values', { 'match[]': `{${m}}`, limit: '500' }) as string[]
    if ((await ask(matcher('__name__', '=', name))).length > 0) continue
    // A slip of the pen spares the beginning or the end of some word.
    const parts = name.split(/[_:]+/).filter(p => p.length > 2).flatMap(p => [p.slice(0, 4), p.slice(-4)])
    const like = parts.length === 0 ? [] : await ask(matcher('__name__', '=~', parts.map(loosely).join('|')))
    const near = like.map(n => ({ n, d: distance(name, n) })).filter(x => x.d <= Math.max(3, name.length / 2)).sort((a, b) => a.d - b.d).slice(0, 3)
    return {
      unknownMetric: true,
      text: `No metric named ${name}.${near.length > 0 ? ' Did you mean:' : ''}`,
      instead: near.map(({ n }) => ({ name: n, query: query.slice(0, from) + n + query.slice(to) })),
    }
  }
  const [first] = named
  if (!first) return null
  // With several metrics, any of them or their join can be the cause.
  const subject = named.length === 1 ? `${first.name} exists, but the query` : 'The query'
  return await suggestRange(server, query, span) ?? { text: `${subject} returned no data in this time range.`, instead: [] }
}

/** The edits between two words (Levenshtein). */
function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      next.push(Math.min((row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1, (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1)))
    }
    row = next
  }
  return row[b.length] ?? 0
}

type Node = ReturnType<typeof parser.parse>['topNode']

const keeps = /^(sum|avg|min|max|topk|bottomk|quantile|stddev|(avg|min|max|sum|last|first|quantile|stddev)_over_time|increase|exact_increase|delta|idelta|abs|round|ceil|floor|sort|sort_desc|clamp|clamp_min|clamp_max|label_replace|label_join)$/
const divides = /^(rate|irate|deriv)$/

/** The units from the metadata of metrics whose names have none. The unit is '' if the metadata has none either. */
export type MetadataUnits = Map<string, Unit>

const known = (unit: string | undefined): Unit => unit === 'bytes' || unit === 'seconds' || unit === 'ratio' ? unit : ''

/** The unit of what a metric measures, which its name ends with; moments are no durations. */
function unitOfName(name: string, units?: MetadataUnits): Unit {
  if (/[_:]time(stamp)?[_:]seconds$/.test(name)) return ''
  return known(/[_:](bytes|seconds|ratio)(_total|_sum|_bucket)?$/.exec(name)?.[1]) || (units?.get(name) ?? '')
}

/** The unit of a metric's values: those of buckets are counts. */
const unitOfValues = (name: string, units?: MetadataUnits): Unit => name.endsWith('_bucket') ? '' : unitOfName(name, units)

/** Requests the unit of each metric in a query whose name has none, once per metric, and reports whether there are new ones. */
export async function askUnits(server: Server, query: string, units: MetadataUnits): Promise<boolean> {
  const names = metrics(query).slice(0, 5).map(m => m.name).filter(n => unitOfName(n) === '' && !units.has(n))
  for (const n of names) units.set(n, '')
  const found = await Promise.all(names.map(async n => {
    const all = await server.ask('metadata', { metric: n.replace(/_(total|sum|count|bucket)$/, '') }) as Record<string, { unit?: string }[]>
    const unit = known(Object.values(all)[0]?.[0]?.unit)
    if (!/_count$/.test(n)) units.set(n, unit)
    return unit !== ''
  }))
  return found.includes(true)
}

/** Returns the unit of a series from its name or, if it has no name, the unit of its query. */
export const unitOfSeries = (labels: Labels, query: Unit, units?: MetadataUnits): Unit => labels.__name__ === undefined ? query : unitOfValues(labels.__name__, units)

/** The unit of what a query's histograms measure. */
export const unitOfBuckets = (query: string, units?: MetadataUnits): Unit => metrics(query).map(m => unitOfName(m.name, units)).find(u => u !== '') ?? ''

/** Returns the unit of a query's values, if it can be derived from its metrics. */
export function unitOf(query: string, units?: MetadataUnits): Unit {
  const top = parser.parse(query).topNode.firstChild
  return top ? unit(query, top, units) : ''
}

/** Reports whether a node can produce series. The range and offset of a selector are expressions too, but cannot. */
const isOperand = ({ name }: Node): boolean => /Expr$|Selector$|FunctionCall|Body$/.test(name) && !name.endsWith('DurationExpr')

function unit(query: string, n: Node, units?: MetadataUnits): Unit {
  const inner = (): Unit => {
    for (let c = n.lastChild; c; c = c.prevSibling) if (isOperand(c)) return unit(query, c, units)
    return ''
  }
  switch (n.name) {
    case 'VectorSelector':
      return unitOfValues(query.slice(n.from, n.to).split('{')[0]?.trim() ?? '', units)
    case 'FunctionCall':
    case 'AggregateExpr': {
      const name = /^\w+/.exec(query.slice(n.from, n.to))?.[0] ?? ''
      if (/^histogram_(quantile|avg)$/.test(name)) return unitOfBuckets(query.slice(n.from, n.to), units)
      if (name === 'predict_linear') {
        const range = n.lastChild?.firstChild // the last argument is a duration
        return range ? unit(query, range, units) : ''
      }
      if (divides.test(name)) return inner() === 'bytes' ? 'bytes/s' : ''
      return keeps.test(name) ? inner() : ''
    }
    case 'BinaryExpr':
      return n.firstChild && ['And', 'Or', 'Unless'].includes(n.firstChild.nextSibling?.name ?? '') ? unit(query, n.firstChild, units) : ''
    default:
      return inner()
  }
}
