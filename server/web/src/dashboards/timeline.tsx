import { useMemo } from 'preact/hooks'
import type { JSX } from 'preact'
import { look } from '../colours'
import { duration, time } from '../format'
import type { Frame } from '../result'
import { shown, type Line, type Shown } from './looks'

/** A period in which a series stays in one state, in Unix seconds. */
export interface Period extends Shown { from: number, to: number }

/** Merges consecutive samples that have the same state. With thresholds, the state of an unmapped value is its threshold. */
export function periodsOf(line: Line, { times, step, end }: Frame): Period[] {
  const periods: Period[] = []
  const states = new Map<number, Shown>()
  line.values.forEach((v, i) => {
    if (v === null) return
    const state = states.get(v) ?? stateOf(v, line)
    states.set(v, state)
    const from = times[i] ?? 0
    const to = Math.min(from + step, end)
    const last = periods.at(-1)
    if (last?.to === from && last.text === state.text && last.colour === state.colour) last.to = to
    else periods.push({ ...state, from, to })
  })
  return periods
}

function stateOf(v: number, { show, unit }: Line): Shown {
  const state = shown(v, show, unit)
  const limits = (show.thresholds ?? []).flatMap(t => t.value ?? [])
  const format = (x: number): string => shown(x, { ...show, mappings: [] }, unit).text
  if (limits[0] === undefined || Number.isNaN(v) || state.text !== format(v)) return state
  const reached = limits.findLast(x => v >= x)
  return { ...state, text: reached === undefined ? `< ${format(limits[0])}` : `≥ ${format(reached)}` }
}

const maxStates = 12 // in the legend
const maxPeriods = 5000 // more indicate measurements rather than states, and are slow to draw

/** Shows the state of each series over time as a row of colored periods. Clicking a period zooms in on it. */
export function Timeline({ frame, lines, zoom }: { frame: Frame, lines: Line[], zoom: (start: number, end: number) => void }): JSX.Element {
  const rows = useMemo(() => lines.map(line => ({ line, periods: periodsOf(line, frame) })), [lines, frame])
  const all = rows.flatMap(r => r.periods)
  if (all.length > maxPeriods) return <p class="note">The values change too often for a state timeline. Add thresholds or value mappings to group them into states.</p>
  const colours = new Map([...new Map(all.map(p => [p.text, p.colour]))].sort(([a], [b]) => a < b ? 1 : -1).map(([text, colour], i) => [text, colour ?? look(i).colour]))
  const percent = (seconds: number): string => `${100 * seconds / (frame.end - frame.start)}%`
  return <>
    <div class="timeline" style={{ gridTemplateRows: `repeat(${rows.length}, minmax(min-content, 1fr)) auto` }} tabIndex={0} role="group" aria-label="State timeline">
      {rows.map(({ line, periods }) => <div key={line.id}>
        <span class="name" title={line.name}>{line.name}</span>
        <span class="periods" role="img" aria-label={`${line.name}: ${periods.slice(-5).map(p => `${p.text} from ${time(p.from)}`).join(', ')}`}>
          {periods.map(p => <i key={p.from} title={`${p.text}: ${time(p.from)} to ${time(p.to)} (${duration(p.to - p.from)})`} onClick={() => zoom(p.from - 2 * frame.step, p.to + 2 * frame.step)}
            style={{ left: percent(p.from - frame.start), width: percent(p.to - p.from), background: `var(${p.colour ?? colours.get(p.text) ?? '--quiet'})` }} />)}
        </span>
      </div>)}
      <div><span /><span class="ticks">{[0, 0.5, 1].map(x => <span key={x}>{time(frame.start + x * (frame.end - frame.start))}</span>)}</span></div>
    </div>
    <ul class="key states" aria-label="Legend">{[...colours].slice(0, maxStates).map(([text, colour]) => <li key={text}><i style={{ background: `var(${colour})` }} />{text}</li>)}</ul>
  </>
}
