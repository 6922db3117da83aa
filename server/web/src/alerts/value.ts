import { seconds, short, type Unit } from '../format'
import { conditions } from '../incident'
import { comparisonOf, differenceOf, thresholdUnit, valueSource } from './threshold'

const isTimestamp = (expr: string): boolean => /^\s*time\(\s*\)\s*$/.test(expr)

/** Returns the unit of the values of an alerting rule, as far as its metric names imply one. */
export function valueUnit(query: string): Unit {
  const measured = conditions(query)[0]?.expr ?? query
  const operands = differenceOf(measured)
  if (operands?.some(isTimestamp)) return 'seconds'

  const [left, right] = operands?.map(thresholdUnit) ?? []
  return left && left === right ? left : thresholdUnit(measured)
}

const inWords = new Intl.NumberFormat('en', { notation: 'compact', compactDisplay: 'long', maximumSignificantDigits: 3 })
const [minInWords, maxInWords] = [1e6, 1e15]

/** Formats the value of an alert. A large number without a unit is spelled out, because a bare T or G is ambiguous. For gap, see short. */
export function valueText(value: number, unit: Unit, gap = Infinity): string {
  const size = Math.abs(value)
  if (unit !== '' || !(size >= 1e5 && size < maxInWords)) return short(value, unit, undefined, gap)

  const needsAllDigits = size < minInWords || gap < size / 100
  return needsAllDigits ? Math.round(value).toLocaleString('en') : inWords.format(value)
}

/** The comparison that the values of a rule have passed. */
export interface Threshold { sign: string, limit: number }

/** Returns the threshold of an alerting rule, or null if its values are not all compared with the same number. */
export function thresholdOf(query: string): Threshold | null {
  const comparison = comparisonOf(valueSource(query))
  if (!comparison) return null

  const plain = Number(comparison.threshold)
  const limit = Number.isNaN(plain) ? seconds(comparison.threshold) : plain
  return limit === null ? null : { sign: comparison.sign, limit }
}
