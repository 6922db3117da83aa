import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useId, useRef, useState } from 'preact/hooks'
import { ActionButton, ActionError, ActionStatus, submitTo, useAction } from '../action'
import { serverNow } from '../clock'
import { plural, time } from '../format'
import { State } from '../parts'
import { usePolled, type Polled } from '../polled'
import { typedSeconds } from '../quantity'
import type { Labels } from '../result'
import type { Server } from '../server'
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

export interface Backfills extends Polled<unknown> { latest: (target: BackfillTarget) => Backfill | undefined }

/** Polls the backfills, more often while one is running. */
export function useBackfills(): Backfills {
  const [interval, setInterval] = useState(10_000)
  const polled = usePolled<{ backfills: Backfill[] }>(useSession().mayStore ? 'backfills' : '', {}, interval)
  const { data } = polled
  const list = data?.backfills ?? []
  useEffect(() => setInterval(list.some(b => b.state === 'running') ? 1000 : 10_000), [data])
  return { ...polled, latest: target => list.find(b => selects(b.request, target)) }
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
  const action = useAction(backfills)
  const b = backfills.latest(target)
  if (!b) return <></>
  const cancel = (): Promise<unknown> => server.change('DELETE', `backfills/${b.id}`)
  return <div class="backfill" role="status">
    <p>
      <State is={states[b.state]} word={stateText(b)} />{' '}
      {b.state === 'running' && <><progress max={b.totalEvaluations} value={b.evaluations} aria-label="Backfill progress" /> {Math.floor(100 * b.evaluations / (b.totalEvaluations || 1))}% </>}
      <i>(from {time(Date.parse(b.request.start) / 1000)}: {countsText(b)})</i>{' '}
      {b.state === 'running' && <ActionButton action={action} work={cancel} class="quiet">Cancel {nameOf(b.request).toLowerCase()}</ActionButton>}
    </p>
    {b.error && <p class="error">{b.error}</p>}
    <ActionStatus of={action} />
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
  const action = useAction(backfills)
  const [closedPreview, setClosedPreview] = useState('')
  const form = useRef<HTMLFormElement>(null)
  const recomputeId = useId() // The buttons of the confirmation disappear, so this one shows that their work is running.
  const latest = backfills.latest(target)
  const running = latest?.state === 'running'
  const start = async (mode: Mode): Promise<void> => {
    if (running) return // A disabled button would lose the keyboard focus.
    if (!range) throw new ActionError('Enter a duration such as 7d or 12h.')
    setClosedPreview(latest?.id ?? '')
    await startBackfill(server, target, range, mode)
  }
  const closeConfirmation = (): void => {
    setClosedPreview(latest?.id ?? '')
    form.current?.querySelector<HTMLElement>('.recompute')?.focus()
  }
  // The server rejects the request if the rules differ from those of the preview.
  const recompute = async ({ request, definition = '' }: Backfill): Promise<void> => {
    closeConfirmation()
    await post(server, { ...request, dryRun: false, definition })
  }
  return <>
    <form ref={form} aria-label="Recorded history" onSubmit={submitTo(action, () => start({}))}>
      <p class="history-actions">
        {children}
        <ActionButton action={action} aria-disabled={running}>Backfill</ActionButton>
        <ActionButton action={action} id={recomputeId} work={() => start({ recompute: true, dryRun: true })} class="recompute" aria-disabled={running}>Recompute history</ActionButton>
      </p>
      <p class="note">A backfill adds missing results. Recomputing shows a preview, and replaces stored results after you confirm it.</p>
      <ActionStatus of={action} />
    </form>
    <BackfillStatus target={target} backfills={backfills} />
    {latest && latest.definition && latest.id !== closedPreview && isFinishedPreview(latest) && <div class="confirm-recompute">
      <p>Replacing results cannot be undone. Results that cannot be recomputed are kept.{latest.request.ignoreDeletions && ' The new results omit deleted samples.'}</p>
      <p class="history-actions">
        <button type="button" class="primary" onClick={() => action.run(() => recompute(latest), recomputeId)}>Replace results</button>
        {latest.warnings?.some(w => w.includes('ignore deletions')) && <button type="button" onClick={() => action.run(() => start({ recompute: true, dryRun: true, ignoreDeletions: true }), recomputeId)}>Preview ignoring deletions</button>}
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
