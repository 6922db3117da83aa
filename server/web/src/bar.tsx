import { createContext, type JSX } from 'preact'
import { useContext } from 'preact/hooks'
import { base, useAddress } from './address'
import { pollInterval } from './client/feed'
import { serverNow } from './clock'
import { FindButton } from './find'
import { restoreFocus } from './focus'
import { time } from './format'
import { nameOf, places, placeOf } from './places'
import { prefer, preferences, type Preferences } from './preferences'
import { useSession } from './session'
import { pausedAt, type Span } from './span'
import { StaleSince } from './stale'
import { switchTeam } from './team'
import { useTick } from './tick'
import { TimePicker, ZonePicker } from './timepicker'

/** The time that a view shows, and how to change it. */
interface Time { span: Span, newest: number, go: (s: Span) => void }

/** Draws the page anew with other preferences. */
export const Changed = createContext<(p: Preferences) => void>(() => undefined)

/** The bar on top: places, range, and whether the data is live. */
export function Bar({ time }: { time?: Time }): JSX.Element {
  const here = placeOf(useAddress())
  const { scoped } = useSession()
  return <header>
    <a class="brand" href={base}>Strandline</a>
    <nav>{places.filter(p => !p.inFooter).map(p => <a key={p.path} href={base + p.path} aria-current={p === here ? 'page' : undefined}>{p.name === 'Overview' ? <Home /> : nameOf(p, scoped)}{p.badge && <p.badge />}</a>)}</nav>
    <span class="room" />
    <TeamPicker />
    <FindButton />
    {time && <TimePicker span={time.span} go={time.go} />}
    {time?.span.end !== null && <StaleStatus />}
    {time && <LiveStatus {...time} />}
    <PreferenceButtons />
  </header>
}

/** The label of the overview. A phone has space only for its icon. */
function Home(): JSX.Element {
  return <span class="home">
    <svg viewBox="0 0 16 16" width="16" height="16" aria-hidden="true"><path d="M2 7l6-5 6 5v7h-4v-4H6v4H2z" /></svg>
    <span>Overview</span>
  </span>
}

/** Lets an admin or a member of several teams choose one. An admin's new tabs start with all teams, so that they can open any notification. */
function TeamPicker(): JSX.Element | null {
  const session = useSession()
  const { who, team } = session
  if (!who?.teams) return null
  return <select class="team" aria-label="Team" title="The team whose series, rules and dashboards you see" value={team} onChange={e => switchTeam(e.currentTarget.value, !who.teams?.includes(''))}>
    {who.teams.map(id => <option key={id} value={id}>{id === '' ? 'All teams' : `Team: ${session.teamName(id)}`}</option>)}
  </select>
}

const themes = { '': ['◐', 'system'], dark: ['☾', 'dark'], light: ['☀', 'light'] } as const
const after = { '': 'dark', dark: 'light', light: '' } as const

/** Buttons for the time zone and theme, which are stored in the browser. */
function PreferenceButtons(): JSX.Element {
  const changed = useContext(Changed)
  const now = preferences()
  const set = (p: Preferences, button: string): void => {
    restoreFocus(button) // the change replaces the whole view
    prefer(p)
    changed(p)
  }
  const [sign, name] = themes[now.theme]
  return <span class="look">
    <ZonePicker name={now.zone} choose={zone => set({ ...now, zone }, 'header .zone')} />
    <button class="quiet theme" aria-label={`Theme: ${name}`} title={`Theme: ${name}`} onClick={() => set({ ...now, theme: after[now.theme] }, 'header .theme')}>{sign}</button>
  </span>
}

const pollingHint = `Updating every ${pollInterval} seconds, because the WebSocket connection failed. For immediate updates, make sure that proxies forward WebSockets.`

/** States since when the values of a view without a live time range are stale, if any are. */
function StaleStatus(): JSX.Element | null {
  const since = useContext(StaleSince)
  const { denied } = useSession()
  return since === null || denied ? null : <span class="stale-status stale" role="status"><span class="dot" />stale since {time(since)}</span>
}

/** The live status as a dot and a label. A click pauses or resumes live updates. */
function LiveStatus({ span, newest, go }: Time): JSX.Element | null {
  const { state, unreachable } = useSession().live
  const staleSince = useContext(StaleSince)
  useTick(500, state.is === 'reconnecting')
  if (span.end !== null) return <button class="state paused" title="Resume live updates" onClick={() => go({ ...span, end: null })}><span class="dot" />paused<span class="act">Resume</span></button>
  if (state.is === 'idle') return <StaleStatus />

  // A working connection does not prove that all values are current.
  const since = unreachable && newest > 0 ? newest : staleSince
  const stale = since === null ? '' : `stale since ${time(since)}`
  const label = (): string => {
    if (state.is === 'denied') return 'signed out'
    if (state.is !== 'reconnecting') return stale || state.is
    return `reconnecting in ${Math.max(0, Math.ceil((state.at - Date.now()) / 1000))} s${stale && `, ${stale}`}`
  }

  const title = `${state.is === 'polling' ? `${pollingHint}\n` : ''}Pause live updates and fix the time range in the URL`
  return <button class={`state ${state.is.replace(' ', '-')}${stale && ' stale'}`} title={title} onClick={() => go(pausedAt(span, Math.floor(newest > 0 ? newest : serverNow())))}>
    <span class="dot" />{label()}
  </button>
}
