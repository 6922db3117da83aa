import { serverNow } from './clock'
import { preferences } from './preferences'

const units: [string, number][] = [['y', 31536000], ['w', 604800], ['d', 86400], ['h', 3600], ['m', 60], ['s', 1]]

/** Seconds as PromQL writes them: 5400 is 1h30m. */
export function duration(s: number): string {
  let rest = Math.round(s)
  let out = ''
  for (const [name, size] of units) {
    if ((name === 'w' || name === 'y') && rest % size !== 0) continue
    if (rest >= size) out += `${Math.floor(rest / size)}${name}`
    rest %= size
  }
  return out || '0s'
}

/** The seconds of a duration such as 1h30m, or of a bare number; null: it is neither. */
export function seconds(text: string): number | null {
  const s = text.trim()
  if (/^\d+(\.\d+)?$/.test(s)) return Number(s)
  if (!/^(\d+(ms|[ywdhms]))+$/.test(s)) return null
  let sum = 0
  for (const [, n, unit] of s.matchAll(/(\d+)(ms|[ywdhms])/g)) sum += Number(n) * (units.find(u => u[0] === unit)?.[1] ?? 0.001)
  return sum
}

/** What stands behind a value. Those below are scaled; any other text stands there as it is. */
export type Unit = string

type Scale = [number, string]

const thousands: Scale[] = [[1e12, 'T'], [1e9, 'G'], [1e6, 'M'], [1e3, 'k'], [1, '']]
const times: Scale[] = [[86400, ' d'], [3600, ' h'], [60, ' min'], [1, ' s'], [1e-3, ' ms'], [1e-6, ' µs'], [1e-9, ' ns']]
const bytes: Scale[] = [[2 ** 40, ' TiB'], [2 ** 30, ' GiB'], [2 ** 20, ' MiB'], [1024, ' KiB'], [1, ' B']]
const inTimes = (size: number): Scale[] => times.map(([n, name]) => [n / size, name])
const behind = (unit: string, scales = thousands): Scale[] => scales.map(([n, name]) => [n, name + unit])
const ofThousand = (unit: string): Scale[] => thousands.map(([n, name]) => [n, ` ${name}${unit}`])

/** Defines a unit for each multiple in a list of scales, such as KiB and MiB. */
const multiples = (all: Scale[]): Record<Unit, Scale[]> =>
  Object.fromEntries(all.slice(0, -1).map(([size, unit]) => [unit.trim(), all.map(([n, name]): Scale => [n / size, name])]))

const scales: Record<Unit, Scale[]> = {
  ...multiples(bytes), ...multiples(behind('/s', bytes)), ...multiples(ofThousand('B')), ...multiples(ofThousand('B/s')), ...multiples(ofThousand('bit/s')),
  '': thousands, number: thousands,
  seconds: times, milliseconds: inTimes(1e-3), microseconds: inTimes(1e-6), nanoseconds: inTimes(1e-9), minutes: inTimes(60), hours: inTimes(3600), days: inTimes(86400),
  bytes, 'bytes/s': behind('/s', bytes), 'decimal bytes': ofThousand('B'), 'decimal bytes/s': ofThousand('B/s'), bits: ofThousand('b'), 'bits/s': ofThousand('b/s'),
  ratio: [[0.01, ' %']], percent: [[1, ' %']],
}

/** Reports whether a unit is a text of the user's own. */
export const own = (unit: Unit): boolean => !(unit in scales || ['date', 'date ms', 'integer'].includes(unit))

/** A number of three significant digits, or so many after the point, with its unit. */
export function short(v: number | null, unit: Unit = '', decimals?: number): string {
  if (v === null) return '–'
  if (!Number.isFinite(v) || v === 0 && decimals === undefined) return exact(v)
  if (unit === 'date' || unit === 'date ms') return time(unit === 'date' ? v : v / 1000)
  if (unit === 'integer') return v.toLocaleString('en', decimals === undefined ? {} : { minimumFractionDigits: decimals, maximumFractionDigits: decimals })
  const all = scales[unit] ?? behind(` ${unit}`)
  const size = Math.abs(v)
  const scale = all.find(s => size === 0 ? s[0] === 1 : size >= s[0] * 0.9995) ?? all.at(-1) ?? [1, '']
  const scaled = v / scale[0]
  if (decimals !== undefined) return scaled.toFixed(decimals) + scale[1]
  if (Math.abs(scaled) >= 1e6 || Math.abs(scaled) < 1e-6) return v.toExponential(2) + (all.find(s => s[0] === 1)?.[1] ?? '')
  return String(Number(scaled.toPrecision(3))) + scale[1]
}

/** A value as Prometheus prints it. */
export function exact(v: number | null): string {
  if (v === null) return 'no value'
  if (Number.isNaN(v)) return 'NaN'
  return Number.isFinite(v) ? String(v) : v > 0 ? '+Inf' : '-Inf'
}

const clock: Intl.DateTimeFormatOptions = { hour: '2-digit', minute: '2-digit', second: '2-digit', hourCycle: 'h23' }

/** Formats times in a time zone. Intl formatters are expensive to create and to call, so they are created on first use. */
class Writer {
  readonly zone: string
  private readonly clock: Intl.DateTimeFormat
  private dated?: Intl.DateTimeFormat
  private offsets?: Intl.DateTimeFormat

  constructor(private readonly options: { timeZone?: string }) {
    this.clock = new Intl.DateTimeFormat(undefined, { ...clock, ...options })
    this.zone = this.clock.resolvedOptions().timeZone
  }

  utcOffset(t: number): number {
    const d = new Date(t * 1000)
    if (this.options.timeZone === undefined) return -60 * d.getTimezoneOffset()
    this.offsets ??= new Intl.DateTimeFormat('en', { timeZoneName: 'longOffset', ...this.options })
    const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(this.offsets.format(d)) ?? []
    return (sign === '-' ? -60 : 60) * (60 * Number(hours) + Number(minutes))
  }

  time(t: number): string {
    const day = (at: number): number => Math.floor((at + this.utcOffset(at)) / 86400)
    if (day(t) === day(serverNow())) return this.clock.format(t * 1000)
    this.dated ??= new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', ...clock, ...this.options })
    return this.dated.format(t * 1000)
  }
}

const writers = new Map<string, Writer>() // by zone, because they are expensive to create

function writer(): Writer {
  const { zone } = preferences()
  let w = writers.get(zone)
  if (!w) writers.set(zone, w = new Writer(zone === '' ? {} : { timeZone: zone }))
  return w
}

/** A time in the zone that the user prefers, with its day unless that is today. */
export const time = (t: number): string => writer().time(t)

export const zone = (): string => writer().zone

/** Returns the number of seconds that the selected time zone is ahead of UTC at a time. */
export const utcOffset = (t: number): number => writer().utcOffset(t)

/** Returns a date whose UTC fields show the wall clock time of the selected time zone. */
export const shifted = (t: number): Date => new Date(Math.round((t + utcOffset(t)) * 1000))

export const plural = (n: number, one: string, many = one + 's'): string => `${n.toLocaleString('en')} ${n === 1 ? one : many}`

/** The name by which a heading is found, as in links between files. */
export const anchor = (heading: string): string => heading.toLowerCase().replace(/[^\w\s-]/g, '').trim().replace(/\s/g, '-')
