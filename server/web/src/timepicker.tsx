import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { serverNow } from './clock'
import { duration, shifted, time, zone } from './format'
import { Popover } from './popover'
import { isZone } from './preferences'
import type { Span } from './span'
import { formatRange, parseRange, shiftSpan, zoomSpan } from './timeinput'

const ranges = [300, 900, 3600, 3 * 3600, 6 * 3600, 12 * 3600, 86400, 2 * 86400, ...[7, 14, 30, 90, 180, 365, 730].map(days => days * 86400)]

const periods = [
  ['Today', 'now/d', 'now'], ['Yesterday', 'now-1d/d', 'now-1d/d'], ['This week', 'now/w', 'now'], ['Previous week', 'now-1w/w', 'now-1w/w'],
  ['This month', 'now/M', 'now'], ['Previous month', 'now-1M/M', 'now-1M/M'], ['This year', 'now/y', 'now'], ['Previous year', 'now-1y/y', 'now-1y/y'],
] as const

const sequenceTimeout = 1500 // ms between the two keys of a shortcut

const now = (): number => Math.floor(serverNow())

/** Handles shortcuts that consist of t and a second key, as in Grafana. */
function useTimeKeys(actions: Record<string, () => void>): void {
  const current = useRef(actions)
  current.current = actions
  useEffect(() => {
    let started = -Infinity
    const onKey = (e: KeyboardEvent): void => {
      if (e.key === 'Shift' || e.ctrlKey || e.metaKey || e.altKey || (e.target as HTMLElement).matches('input, textarea, [contenteditable=true]')) return
      const action = e.timeStamp - started < sequenceTimeout ? current.current[e.key] : undefined
      started = !action && e.key === 't' ? e.timeStamp : -Infinity
      if (!action) return
      e.preventDefault()
      e.stopPropagation() // a focused graph handles some of these keys too
      action()
    }
    addEventListener('keydown', onKey, true)
    return () => removeEventListener('keydown', onKey, true)
  }, [])
}

interface Props { span: Span, go: (s: Span) => void }

/** The time range controls of the navigation bar. */
export function TimePicker({ span, go }: Props): JSX.Element {
  const [open, setOpen] = useState(false)
  const all = ranges.includes(span.range) ? ranges : [...ranges, span.range].sort((a, b) => a - b)
  const shift = (fraction: number) => (): void => go(shiftSpan(span, fraction, now()))
  const zoom = (factor: number) => (): void => go(zoomSpan(span, factor, now()))
  useTimeKeys({ ArrowLeft: shift(-0.5), ArrowRight: shift(0.5), '-': zoom(2), z: zoom(2), '+': zoom(0.5), t: () => setOpen(true) })
  const [from, to] = formatRange(span)
  const yearLength = from.slice(0, 4) === shifted(now()).toISOString().slice(0, 4) ? 5 : 0 // the current year is omitted
  return <span class="timepicker">
    <button class="quiet wide" aria-label="Move time range backward" title="Move time range backward (t ←)" onClick={shift(-0.5)}>«</button>
    <select aria-label="Time range" value={String(span.range)} onChange={e => go({ ...span, range: Number(e.currentTarget.value) })}>
      {all.map(r => <option key={r} value={String(r)}>{duration(r)}</option>)}
    </select>
    <button class="quiet from-to" aria-expanded={open} title="Set the start and end time (t t)" onClick={() => setOpen(!open)}>
      {span.end === null ? span.from ? `Since ${time(span.from.time)}` : 'From/To' : `${from.slice(yearLength, 16)} to ${to.slice(from.slice(0, 10) === to.slice(0, 10) ? 11 : yearLength, 16)}`}
    </button>
    {open && <RangeForm span={span} go={go} close={() => setOpen(false)} />}
    <button class="quiet wide" aria-label="Move time range forward" title="Move time range forward (t →)" disabled={span.end === null} onClick={shift(0.5)}>»</button>
    <button class="quiet wide" title="Double the time range (t -)" onClick={zoom(2)}>Zoom out</button>
  </span>
}

/** The From and To fields. They are text fields because the native time input does not accept pasted times. */
function RangeForm({ span, go, close }: Props & { close: () => void }): JSX.Element {
  const [[from, to], set] = useState(() => formatRange(span))
  const [error, fail] = useState('')
  const apply = (start: string, end: string): void => {
    const parsed = parseRange(start, end, span, now())
    if (typeof parsed === 'string') fail(parsed)
    else {
      close()
      go(parsed)
    }
  }
  return <Popover label="From and to" close={close} submit={() => apply(from, to)}>
    <label>From<input name="from" autocomplete="off" value={from} onInput={e => set([e.currentTarget.value, to])} /></label>
    <label>To<input name="to" autocomplete="off" value={to} onInput={e => set([from, e.currentTarget.value])} /></label>
    {error !== '' ? <p class="error" role="alert">{error}</p>
    : <p class="note">Enter <code>now-6h</code>, <code>now-6M</code>, <code>now/w</code>, <code>2026-03-01 14:30</code> ({zone()}), or paste an RFC 3339 or Unix timestamp.</p>}
    <button>Apply time range</button>
    <div class="periods-list">{periods.map(([name, start, end]) => <button key={name} type="button" class="quiet" onClick={() => apply(start, end)}>{name}</button>)}</div>
  </Popover>
}

/** A button that shows the time zone and opens a form to change it. An empty name selects the browser's time zone. */
export function ZonePicker({ name, choose }: { name: string, choose: (name: string) => void }): JSX.Element {
  const [open, setOpen] = useState(false)
  return <>
    <button class="quiet zone" aria-expanded={open} title={`Time zone: ${zone()}`} onClick={() => setOpen(!open)}>{name === '' ? 'Local' : name.split('/').at(-1)?.replaceAll('_', ' ')}</button>
    {open && <ZoneForm close={() => setOpen(false)} choose={next => {
      setOpen(false)
      choose(next)
    }} />}
  </>
}

const maxZones = 8 // listed at a time

function ZoneForm({ choose, close }: { choose: (name: string) => void, close: () => void }): JSX.Element {
  const [typed, type] = useState('')
  const part = typed.trim().replaceAll(' ', '_')
  const matches = ['UTC', ...Intl.supportedValuesOf('timeZone').filter(z => z !== 'UTC')].filter(z => z.toLowerCase().includes(part.toLowerCase()))
  // The browser also accepts aliases that it does not list.
  const found = part === '' ? ['', 'UTC'] : matches.length === 0 && isZone(part) ? [part] : matches.slice(0, maxZones)
  return <Popover label="Time zone" close={close} submit={() => found[0] !== undefined && choose(found[0])}>
    <label>Time zone<input type="search" placeholder="Search by city or region" value={typed} onInput={e => type(e.currentTarget.value)} /></label>
    {found.map(z => <button key={z} type="button" class="quiet" onClick={() => choose(z)}>{z === '' ? 'Browser time' : z}</button>)}
    {found.length === 0 && <p class="note">No matching time zone. Try a large city, such as New York.</p>}
  </Popover>
}
