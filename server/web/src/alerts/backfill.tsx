import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { serverNow } from '../clock'
import { plural, time } from '../format'
import { State } from '../parts'
import { usePolled } from '../polled'
import { typedSeconds } from '../quantity'
import type { Labels } from '../result'
import { errorMessage, type Server } from '../server'
import { useSession } from '../session'
import { UnderstoodDuration } from '../understood'
import type { Owner } from './stored'
import './slo.css'

/** Selects the rules of a backfill. */
export interface BackfillTarget { slo?: string, rule?: string, group?: string, file?: string, team?: string, tenant?: string, labels?: Labels }

/** Returns the fields of a target that select the rules of an owner, or those that are not stored. */
export const targetOwner = (owner: Owner | undefined): BackfillTarget => ({ team: owner?.team ?? '', tenant: owner?.tenant ?? '' })

/** Without these options, a backfill only adds missing results. */
interface Mode { recompute?: boolean, dryRun?: boolean, ignoreDeletions?: boolean }

/** A backfill in /api/v1/backfills. */
export interface Backfill {
  id: string
  request: BackfillTarget & Mode & { start: string, end?: string, definition?: string }
  definition?: string // a digest of the rules
  state: keyof typeof states
  error?: string
  warnings?: string[]
  evaluations: number
  totalEvaluations: number
  samplesWritten: number
  samplesKept: number
  samplesReplaced?: number
  samplesNotRecomputed?: number
  largeChanges?: number
  largestChange?: string
}

const states = { running: 'pending', succeeded: 'ok', partial: 'ticket', failed: 'error', canceled: 'inactive' }

const post = (server: Server, request: Backfill['request']): Promise<Backfill> => server.change('POST', 'backfills', request) as Promise<Backfill>

export const startBackfill = (server: Server, target: BackfillTarget, range: number, mode: Mode = {}): Promise<Backfill> =>
  post(server, { ...target, ...mode, start: new Date((serverNow() - range) * 1000).toISOString() })

/** Reports whether a request is for a target. It can omit the fields that only distinguish targets with the same name. */
const selects = (request: BackfillTarget, target: BackfillTarget): boolean =>
  request.slo === target.slo && request.rule === target.rule && (['group', 'file', 'team', 'tenant'] as const).every(key => (request[key] ?? target[key]) === target[key]) &&
  Object.entries(request.labels ?? {}).every(([name, value]) => !target.labels || (target.labels[name] ?? '') === value)

export interface Backfills { latest: (target: BackfillTarget) => Backfill | undefined, again: () => void }

/** Polls the backfills, more often while one is running. */
export function useBackfills(): Backfills {
  const [interval, setInterval] = useState(10_000)
  const { data, again } = usePolled<{ backfills: Backfill[] }>(useSession().mayStore ? 'backfills' : '', {}, interval)
  const list = data?.backfills ?? []
  useEffect(() => setInterval(list.some(b => b.state === 'running') ? 1000 : 10_000), [data])
  return { again, latest: target => list.find(b => selects(b.request, target)) }
}

const nameOf = ({ dryRun, recompute }: Mode): string => dryRun ? 'Preview' : recompute ? 'Recomputation' : 'Backfill'

const isFinishedPreview = ({ request, state }: Backfill): boolean => request.dryRun === true && (state === 'succeeded' || state === 'partial')

function stateText(b: Backfill): string {
  if (isFinishedPreview(b)) return 'Preview finished'
  const { request, state } = b
  return `${nameOf(request)} ${state === 'partial' ? 'incomplete' : state}`
}

function countsText({ request, samplesWritten, samplesKept, samplesReplaced = 0, samplesNotRecomputed = 0 }: Backfill): string {
  const remaining = `${samplesNotRecomputed.toLocaleString('en')} cannot be recomputed`
  if (request.dryRun) return `nothing written, at least ${plural(samplesReplaced, 'result')} would be replaced, ${remaining}`
  const written = `${plural(samplesWritten, 'sample')} written`
  if (request.recompute) return `${written}, ${plural(samplesReplaced, 'result')} replaced, ${remaining}`
  return samplesKept > 0 ? `${written}, ${samplesKept.toLocaleString('en')} already stored` : written
}

/** Shows the progress or the outcome of the latest backfill of a target. If it is collapsed, the warnings are behind a disclosure. */
export function BackfillStatus({ target, backfills, collapsed = false }: { target: BackfillTarget, backfills: Backfills, collapsed?: boolean }): JSX.Element {
  const { server } = useSession()
  const [error, fail] = useState('')
  const b = backfills.latest(target)
  if (!b) return <></>
  const cancel = (): void => void server.change('DELETE', `backfills/${b.id}`).then(() => fail(''), (e: unknown) => fail(errorMessage(e))).finally(backfills.again)
  return <div class="backfill" role="status">
    <p>
      <State is={states[b.state]} word={stateText(b)} />{' '}
      {b.state === 'running' && <><progress max={b.totalEvaluations} value={b.evaluations} aria-label="Backfill progress" /> {Math.floor(100 * b.evaluations / (b.totalEvaluations || 1))}% </>}
      <i>(from {time(Date.parse(b.request.start) / 1000)}: {countsText(b)})</i>{' '}
      {b.state === 'running' && <button type="button" class="quiet" onClick={cancel}>Cancel {nameOf(b.request).toLowerCase()}</button>}
    </p>
    {[b.error, error].map(text => text && <p key={text} class="error">{text}</p>)}
    {b.largeChanges !== undefined && <p>
      {plural(b.largeChanges, 'result')} would change by more than 10%. The largest change is {b.largestChange}.
    </p>}
    {b.warnings && <details open={!collapsed}>
      <summary>{plural(b.warnings.length, 'warning')}</summary>
      {b.warnings.map(text => <p key={text} class="warning">{text}</p>)}
    </details>}
  </div>
}

interface ActionProps {
  target: BackfillTarget
  range: number | null // seconds; null if the input is invalid
  backfills: Backfills
  children?: ComponentChildren // fields before the buttons
}

/** Starts a backfill or a recomputation, and shows the status. A recomputation starts with a preview, which the user must confirm. */
export function HistoryActions({ target, range, backfills, children }: ActionProps): JSX.Element {
  const { server } = useSession()
  const [error, fail] = useState('')
  const [closedPreview, setClosedPreview] = useState('')
  const recomputeButton = useRef<HTMLButtonElement>(null)
  const latest = backfills.latest(target)
  const running = latest?.state === 'running'
  const showError = (e: unknown): void => fail(errorMessage(e))
  const start = (mode: Mode): void => {
    if (running) return // A disabled button would lose the keyboard focus.
    fail(range ? '' : 'Enter a duration such as 7d or 12h.')
    if (!range) return
    setClosedPreview(latest?.id ?? '')
    startBackfill(server, target, range, mode).then(backfills.again, showError)
  }
  const submit = (e: SubmitEvent): void => {
    e.preventDefault()
    start({})
  }
  const closeConfirmation = (): void => {
    setClosedPreview(latest?.id ?? '')
    recomputeButton.current?.focus()
  }
  // The server rejects the request if the rules differ from those of the preview.
  const recompute = ({ request, definition = '' }: Backfill): void => {
    closeConfirmation()
    post(server, { ...request, dryRun: false, definition }).then(backfills.again, showError)
  }
  return <>
    <form aria-label="Recorded history" onSubmit={submit}>
      <p class="history-actions">
        {children}
        <button aria-disabled={running}>Backfill</button>
        <button type="button" class="recompute" ref={recomputeButton} aria-disabled={running} onClick={() => start({ recompute: true, dryRun: true })}>Recompute history</button>
      </p>
      <p class="note">A backfill adds missing results. Recomputing shows a preview, and replaces stored results after you confirm it.</p>
      {error !== '' && <p class="error" role="alert">{error}</p>}
    </form>
    <BackfillStatus target={target} backfills={backfills} />
    {latest && latest.definition && latest.id !== closedPreview && isFinishedPreview(latest) && <div class="confirm-recompute">
      <p>Replacing results cannot be undone. Results that cannot be recomputed are kept.{latest.request.ignoreDeletions && ' The new results omit deleted samples.'}</p>
      <p class="history-actions">
        <button type="button" class="primary" onClick={() => recompute(latest)}>Replace results</button>
        {latest.warnings?.some(w => w.includes('ignore deletions')) && <button type="button" onClick={() => start({ recompute: true, dryRun: true, ignoreDeletions: true })}>Preview ignoring deletions</button>}
        <button type="button" onClick={closeConfirmation}>Cancel</button>
      </p>
    </div>}
  </>
}

/** Backfills or recomputes a recording rule, and shows the status. */
export function BackfillRule({ target, isStored }: { target: BackfillTarget, isStored: boolean }): JSX.Element {
  const { mayStore, scoped } = useSession()
  const backfills = useBackfills()
  const [range, setRange] = useState('30d')
  if (!mayStore || scoped && !isStored) return <></>
  return <HistoryActions target={target} range={typedSeconds(range)} backfills={backfills}>
    <label>Evaluate over the last <input name="range" value={range} size={5} autocomplete="off" onInput={e => setRange(e.currentTarget.value)} /><UnderstoodDuration text={range} /></label>
  </HistoryActions>
}
