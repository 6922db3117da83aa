import { isSampled, sampledText, skipsSamples } from '../band'
import { detailed, duration, full, gapsIn, seconds, short, type Unit } from '../format'
import { compare, type Frame, type Labels, type Row } from '../result'
import { calculationTitles, nameOf, type Calculation, type Looks, type Mapping, type Override, type Panel } from './model'
import { interpolate, type Scope } from './variables'

/** A series as a panel shows it. */
export interface Line extends Row { name: string, show: Show, instant?: boolean | undefined }

/** All that is said of how a series or column looks. */
export interface Show extends Looks, Pick<Override, 'hidden' | 'hideFromLegend' | 'hideFromTooltip' | 'links' | 'title'> {}

/** The colour of a dashboard in the style sheet. */
export const paint = (colour: string): string => `--${colour}`

/** Replaces {{label}} by what a label holds. */
export const ofLabels = (text: string, labels: Labels): string =>
  text.replace(/\{\{\s*([^{}]+?)\s*\}\}/g, (_, name: string) => labels[name] ?? '')

/** The looks of something with this name, from the panel's own and its overrides. */
export function looksOf(panel: Panel, name: string, query: string): Show & Pick<Override, 'axis' | 'negate'> {
  const own: Looks = Object.fromEntries((['unit', 'decimals', 'min', 'max', 'stack', 'scale', 'draw', 'color', 'thresholds', 'mappings', 'replace'] as const).flatMap(k => panel[k] === undefined ? [] : [[k, panel[k]]]))
  let out: Show & Pick<Override, 'axis' | 'negate'> = own
  for (const { query: ofQuery, name: ofName, regex, except, ...looks } of panel.overrides ?? []) {
    if (ofQuery !== undefined ? ofQuery === query : regex !== undefined ? typeof panel.replace?.(regex, name) === 'string' : except ? !except.includes(name) : ofName === name) out = { ...out, ...looks }
  }
  return out
}

/** Names and dresses the series of a panel. */
export function linesOf(panel: Panel, frame: Frame, scope: Scope): Line[] {
  const queries = panel.queries ?? []
  const { differ } = compare(frame.rows.map(r => r.labels))
  const one = differ.find(n => n !== '__name__' && new Set(frame.rows.map(r => r.labels[n])).size === frame.rows.length)
  const own = (r: Row): string => {
    const there = one === undefined ? differ.filter(n => r.labels[n] !== undefined && n !== '__name__') : [one]
    const text = there.length === 1 ? r.labels[there[0] ?? ''] ?? '' : there.map(n => `${n}=${r.labels[n] ?? ''}`).join(' ')
    const metric = one === undefined && differ.includes('__name__') || text === '' ? r.labels.__name__ : undefined
    return [metric, text].filter(Boolean).join(' ')
  }
  const counts = new Map<number, number>()
  for (const r of frame.rows) counts.set(r.query, (counts.get(r.query) ?? 0) + 1)
  return frame.rows.flatMap(r => {
    const query = queries[r.query]
    if (!query) return []
    const template = query.legend ?? ''
    const fromLabels = template === '' ? own(r) : interpolate(ofLabels(template, r.labels), scope)
    const name = fromLabels || (query.name ?? (panel.title && queries.length === 1 ? interpolate(panel.title, scope) : query.expr))
    // No label distinguishes a single series, so its legend lists all of them. Overrides match the short name.
    const labels = template === '' && (panel.type !== 'number' || panel.calculation === 'name') && counts.get(r.query) === 1 && differ.every(n => n === '__name__' || r.labels[n] === undefined)
      ? Object.entries(r.labels).flatMap(([n, v]) => n === '__name__' ? [] : [`${n}=${v}`]) : []
    const show = looksOf(panel, name, nameOf(query, r.query))
    if (show.hidden) return []
    return [{
      ...r, name: show.title === undefined ? [...panel.calculation === 'name' && fromLabels === '' && labels.length > 0 ? [] : [name], ...labels].join(' ') : interpolate(ofLabels(show.title, r.labels), scope), unit: show.unit ?? r.unit, show, instant: query.instant,
      looks: {
        colour: show.color === undefined ? undefined : paint(show.color), right: show.axis === 'right', below: show.negate === true, stack: show.stack === 'none' ? undefined : show.stack,
        draw: show.draw, log: show.scale === 'log', min: show.min, max: show.max,
      },
    }]
  })
}

/** Reduces a series to one value. The result of an instant query has only its last point. */
export function calculate(r: Row & Pick<Line, 'instant'>, how: Calculation = 'last'): number | null {
  if (how === 'name' || r.instant && (how === 'min' || how === 'max' || how === 'avg')) return r.last
  if (how === 'last' || how === 'min' || how === 'max' || how === 'avg') return r[how]
  const points = r.instant ? [r.last] : how === 'sum' || how === 'count' ? r.values.slice(r.atStart ? 1 : 0, r.partial ? -1 : undefined) : r.values
  const there = points.filter(v => v !== null && !Number.isNaN(v)) as number[]
  const [first, last] = [there[0], there.at(-1)]
  if (how === 'count') return there.length
  if (first === undefined || last === undefined) return null
  switch (how) {
    case 'first': return first
    case 'lastNotNull': return last
    case 'sum': return there.reduce((a, b) => a + b, 0)
    case 'difference': return last - first
    case 'range': return r.instant ? 0 : (r.max ?? 0) - (r.min ?? 0)
    case 'delta': return there.reduce((sum, v, i) => { // a decrease is a counter reset
      const before = there[i - 1] ?? v
      return sum + (v >= before ? v - before : v)
    }, 0)
  }
}

/** Returns the calculations whose results a panel displays. */
const calculationsOf = (p: Panel): Calculation[] =>
  p.type === 'graph' ? p.legend === 'none' ? [] : p.legendValues ?? [] : ['number', 'gauge', 'bar'].includes(p.type) ? [p.calculation ?? 'last'] : []

/** Reports whether a panel displays a minimum or maximum. */
export const showsExtremes = (p: Panel): boolean => calculationsOf(p).some(c => c === 'min' || c === 'max' || c === 'range')

const needsAllSamples = (c: Calculation): boolean => c === 'avg' || c === 'delta'

/** Reports whether a panel displays a figure that changes if its points skip samples. */
export const showsStatistics = (p: Panel): boolean => showsExtremes(p) || calculationsOf(p).some(needsAllSamples)

/** Reports whether a panel reduces each series to its last value. */
export const showsOnlyLast = (p: Panel): boolean => p.type !== 'graph' && calculationsOf(p)[0] === 'last'

const dependsOnStep = (c: Calculation): boolean => needsAllSamples(c) || c === 'first' || c === 'difference'

const [maxTimelineStep, maxGraphStep] = [60, 300] // seconds without a notice

/** Reports whether a query has windows, and all of them are at least one step long. */
const coversStep = (expr: string, step: number): boolean =>
  expr.match(/\[[^\]:]+/g)?.every(w => /__(interval|rate_interval|range)/.test(w) || (seconds(w.slice(1)) ?? 0) >= step) ?? false

/** Reports whether the step of a graph is long enough to hide a whole incident. */
const hidesPeaks = (p: Panel, lines: Line[], step: number): boolean =>
  p.type === 'graph' && step > maxGraphStep && (p.queries ?? []).some((q, i) => !coversStep(q.expr, step) && isSampled(lines.filter(l => l.query === i), step))

/** Returns the notices about a panel's figures that depend on the step. A total does so at any step, because it adds one value per step. */
export function samplingNotices(p: Panel, lines: Line[], step: number): string[] {
  const ranged = lines.filter(l => !l.instant)
  if (ranged.length === 0) return []
  const titles = calculationsOf(p).filter(c => c === 'sum' || c === 'count' || dependsOnStep(c) && ranged.some(l => skipsSamples(l, step))).map(c => calculationTitles[c])
  return [
    ...showsExtremes(p) && isSampled(ranged, step) || hidesPeaks(p, ranged, step) ? [sampledText(step)] : [],
    ...p.type === 'timeline' && step > maxTimelineStep ? [`Sampled every ${duration(step)}: shorter states can be missing or appear too long.`] : [],
    ...titles.length > 0 ? [`${titles.join(', ')}: calculated from one point every ${duration(step)}.`] : [],
  ]
}

/** A value as it is shown: the text, and the name of its colour in the style sheet. */
export interface Shown { text: string, colour?: string }

/** Formats a number or text with mappings, thresholds and unit. A number has enough digits to differ from its limits, and to resolve gap. A gap of 0 selects the format of tables. */
export function shown(v: number | string | null, looks: Looks, unit: Unit = looks.unit ?? '', gap = Infinity): Shown {
  const mapped = looks.mappings?.find(m => fits(m, v, looks))
  const colour = mapped?.color ?? (typeof v === 'number' ? levelOf(v, looks) : undefined)
  const text = mapped?.regex !== undefined && mapped.text !== undefined ? looks.replace?.(mapped.regex, String(v), mapped.text) : mapped?.text
  return { text: text ?? (typeof v === 'string' ? v : formatted(v, looks, unit, gap)), ...colour === undefined ? {} : { colour: paint(colour) } }
}

/** Formats a value for a table with about six significant digits. A value that has a larger unit, such as GB, is shown in that. */
function cellText(v: number | null, unit: Unit, gap: number): string {
  const stored = full(v, unit, gap)
  const hasOtherUnit = detailed(v, unit, gap) !== stored
  return v !== null && hasOtherUnit ? short(v, unit, undefined, Math.min(gap, Math.abs(v) * 1e-5)) : stored
}

const maxExtraDecimals = 6

function formatted(v: number | null, looks: Looks, unit: Unit, gap: number): string {
  const { decimals, thresholds = [] } = looks
  if (decimals === undefined) return gap === 0 ? cellText(v, unit, gapToLimits(v, looks)) : short(v, unit, undefined, Math.min(gap, gapToLimits(v, looks)))
  for (let places = decimals; places <= decimals + maxExtraDecimals; places++) {
    const text = short(v, unit, places)
    if (!thresholds.some(({ value }) => value !== undefined && value !== v && short(value, unit, places) === text)) return text
  }
  return short(v, unit, decimals)
}

const gapToLimits = (v: number | null, { thresholds, max }: Looks): number =>
  thresholds || max !== undefined ? gapsIn([max, ...(thresholds ?? []).map(t => t.value)])(v) : Infinity

/** A series reduced to one value. outdated is set if the value would be mistaken for the current one. */
export interface Reading extends Shown { line: Line, value: number | null, outdated: boolean }

/** Reduces each series of a number, gauge or bar panel. The last value of a series that has ended does not get a status color. */
export function readingsOf({ calculation = 'last', label }: Panel, lines: Line[]): Reading[] {
  const values = lines.map(l => calculate(l, calculation))
  const gap = gapsIn(values)
  return lines.map((line, i) => {
    const value = values[i] ?? null
    const text = calculation === 'name' ? { text: line.name } : shown(label === undefined ? value : line.labels[label] ?? null, line.show, line.unit, gap(value))
    const outdated = line.ended !== undefined && (calculation === 'lastNotNull' || calculation === 'name' || label !== undefined)
    return { line, value, outdated, ...text, ...outdated && { colour: paint('grey') } }
  })
}

function fits(m: Mapping, v: number | string | null, { replace }: Looks): boolean {
  if (m.empty) return v === null || v === '' || Number.isNaN(v)
  if (v === null) return false
  if (m.value !== undefined) return String(v) === m.value || typeof v === 'number' && m.value.trim() !== '' && Number(m.value) === v
  if (m.regex !== undefined) return typeof replace?.(m.regex, String(v), m.text) === 'string'
  return typeof v === 'number' && v >= (m.from ?? -Infinity) && v <= (m.to ?? Infinity)
}

/** The colour of the threshold that a value has reached. */
export const levelOf = (v: number, { thresholds = [] }: Looks): string | undefined =>
  thresholds.findLast(t => v >= (t.value ?? -Infinity))?.color

/** Returns the range of a gauge. Without limits, it is 0 to 100, extended to include the values of all gauges unless they are percentages. */
export function gaugeRange({ show, unit }: Line, values: number[]): [number, number] {
  const all = unit === 'ratio' ? [0, 1] : unit === 'percent' ? [0, 100] : [0, 100, ...values]
  return [show.min ?? Math.min(...all), show.max ?? Math.max(...all)]
}
