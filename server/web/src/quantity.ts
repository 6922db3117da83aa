import { own, seconds, type Unit } from './format'

/** A number that a user has typed, in the unit in which the data is stored, or the reason why it is invalid. */
export type Quantity = { value: number, error?: undefined } | { value?: undefined, error: string }

type Dimension = 'time' | 'bytes' | 'bits' | 'ratio' | 'count'

/** An amount of the base unit of a dimension. */
type Measure = [Dimension, number]

const durations: [RegExp, number][] = [
  [/^(ns|nanoseconds?)$/i, 1e-9], [/^([uµμ]s|microseconds?)$/i, 1e-6], [/^(ms|milliseconds?)$/i, 1e-3], [/^(s|secs?|seconds?)$/i, 1], [/^(m|mins?|minutes?)$/, 60],
  [/^(h|hrs?|hours?)$/i, 3600], [/^(d|days?)$/i, 86400], [/^(w|weeks?)$/i, 604800], [/^(y|years?)$/i, 31536000],
]

/** Returns what a suffix or the name of a unit stands for. A lowercase b means bits only if the data is in bits. */
function measureOf(suffix: string, isBits: boolean): Measure | undefined {
  const name = suffix.replace(/^decimal |\/s$/g, '')
  if (/^(%|percent)$/.test(name)) return ['ratio', 0.01]
  if (name === 'ratio') return ['ratio', 1]
  const duration = durations.find(([pattern]) => pattern.test(name))
  if (duration) return ['time', duration[1]]
  const match = /^(?:([kmgtp])(i?))?(b|bytes?|bits?|bps)?$/i.exec(name)
  if (!match) return undefined
  const [, prefix = '', binary, base] = match
  const size = prefix === '' ? 1 : (binary ? 1024 : 1000) ** ('kmgtp'.indexOf(prefix.toLowerCase()) + 1)
  if (base === undefined) return ['count', size]
  return [/^(bit|bps)/i.test(base) || base === 'b' && isBits ? 'bits' : 'bytes', size]
}

const examples: Record<Dimension, string> = { time: '500ms, 30s or 5m', bytes: '500MB or 10GiB', bits: '100Mbit', ratio: '5%', count: '0.5, 10k, 5%, 500ms or 10GB' }

// A comma only separates thousands. As a decimal separator, it would be ambiguous.
const numberPattern = /^([-+]?(?:(?:[1-9]\d{0,2}(?:,\d{3})+|\d+)(?:\.\d*)?|\.\d+)(?:e[-+]?\d+)?)\s*(\D*)$/i

/** Parses a number with an optional unit, such as 10GB, 500ms or 5%. If the unit of the data is unknown, it assumes bytes, seconds or a ratio. */
export function parseQuantity(typed: string, unit: Unit = ''): Quantity {
  const [expected, stored] = (own(unit) ? undefined : measureOf(unit, false)) ?? ['count', 1]
  const invalid = { error: `Enter a value such as ${examples[expected]}.` }
  const text = typed.trim().replace('−', '-')
  const compound = /^(\d+[a-z]+ ?){2,}$/.test(text) ? seconds(text.replaceAll(' ', '')) : null
  const [, digits, suffix = ''] = numberPattern.exec(compound === null ? text : `${compound}s`) ?? []
  const number = Number(digits?.replaceAll(',', ''))
  const [dimension, size] = suffix === '' || suffix === unit ? [expected, stored] : measureOf(suffix, expected === 'bits') ?? []
  if (size === undefined || !Number.isFinite(number * size)) return invalid
  if (dimension === 'count' && expected === 'time') return invalid // 5M is more likely a mistyped 5m than five million seconds
  if (dimension !== expected && dimension !== 'count' && expected !== 'count') return invalid
  const factor = dimension === 'count' && expected !== 'bytes' && expected !== 'bits' ? size : size / stored
  return { value: factor === 1 ? number : Number((number * factor).toPrecision(15)) } // without the rounding error of the product
}

/** Parses a duration that a user has typed, such as 1h30m, 1.5h or 5 minutes. It returns null if it is invalid or negative. */
export function typedSeconds(text: string): number | null {
  const { value = -1 } = parseQuantity(text, 'seconds')
  return value < 0 ? null : value
}
