import { useEffect, useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import { ActionButton, ActionStatus, useAction, type Undoable } from '../action'
import { base, go } from '../address'
import { restoreFocus } from '../focus'
import { plural, short, time } from '../format'
import { Since } from '../parts'
import { PollStatus, usePolled, type Polled } from '../polled'
import { useSession, type Session } from '../session'
import { CheckList, ReferenceLink } from './checklist'
import { breaks, type Check, type Reference } from './checks'
import { browseLink } from './link'

/** A metric, a label of that metric, or a label of all metrics. An empty name is the same as none. */
interface Target { metric?: string, label?: string }
export interface Drop extends Target { created: string, by?: string, suspended?: string }
export interface Cost { series: number, estimatedSamplesPerDay: number, estimatedBytes: number }

/** The response of admin/drops/dry_run. */
interface Effect {
  metrics: number
  cost: Cost
  lastRead?: string
  since: string
  references: (Reference & { usesLabel: boolean })[]
  checks: Check[]
  label?: { series: number, colliding: number, mergedInto: number, example: string[] }
}

/** The change of URL parameters that closes the preview. */
export const noPreview = { drop_metric: '', drop_label: '' }

/** The element that receives the keyboard focus when the preview or a drop is removed. */
const currentTab = '.tabs [aria-pressed=true]'

const costText = (c: Cost): string =>
  `${plural(c.series, 'active series', 'active series')}, ${plural(c.estimatedSamplesPerDay, 'sample')} per day, ${short(c.estimatedBytes, 'bytes')} on disk`

const paramsOf = ({ metric, label }: Target): Record<string, string> => ({ ...metric ? { metric } : {}, ...label ? { label } : {} })
const queryOf = (t: Target): string => new URLSearchParams(paramsOf(t)).toString()
const describe = ({ metric = '', label }: Target): string => label ? `the label ${label} from ${metric || 'all metrics'}` : `the metric ${metric}`
const mayDrop = (session: Session): boolean => session.may('admin') && !session.scoped

/** Reports whether a node is still measuring its costs, and repeats the request until it has finished. */
export function useMeasuring(polled: Polled<unknown>): boolean {
  const measuring = polled.warnings.some(w => w.includes('still being measured'))
  useEffect(() => {
    const timer = measuring ? setTimeout(polled.again, 2000) : 0
    return () => clearTimeout(timer)
  }, [measuring, polled.at])
  return measuring
}

/** A link to the preview of a drop, or a note that it is in effect. */
export function DropAction({ target, drops, params }: { target: Target, drops: Drop[], params: URLSearchParams }): JSX.Element | null {
  const session = useSession()
  const { metric = '', label = '' } = target
  if (drops.some(d => !d.suspended && [target, { metric }, { label }].some(t => queryOf(t) === queryOf(d)))) return <i>Dropped</i>
  if (!mayDrop(session)) return null
  const name = label === '' ? `Drop ${describe(target)}` : `Drop label ${label} from ${metric}` // includes the visible text
  return <a class="drop" aria-label={name} href={base + browseLink(params, { drop_metric: metric, drop_label: label })}>Drop{label !== '' && ' label'}…</a>
}

const change = ({ server }: Session, method: 'POST' | 'DELETE', t: Target): Promise<unknown> => server.change(method, `admin/drops?${queryOf(t)}`)

/** Shows the effect of the drop that the URL specifies, with the button that applies it. */
export function DropPreview({ params, dropped }: { params: URLSearchParams, dropped: () => void }): JSX.Element | null {
  const target = { metric: params.get('drop_metric') ?? '', label: params.get('drop_label') ?? '' }
  if (!mayDrop(useSession()) || queryOf(target) === '') return null
  return <Confirmation key={queryOf(target)} target={target} params={params} dropped={dropped} />
}

function Confirmation({ target, params, dropped }: { target: Target, params: URLSearchParams, dropped: () => void }): JSX.Element {
  const close = (): void => go(browseLink(params, noPreview), 'replace')
  const cancel = (): void => {
    document.querySelector<HTMLElement>(currentTab)?.focus()
    close()
  }
  const polled = usePolled<Effect>('admin/drops/dry_run', paramsOf(target), 0)
  const session = useSession()
  const action = useAction()
  const drop = async (): Promise<void> => {
    // A failed request may have taken effect, so the list is reloaded in both cases.
    await change(session, 'POST', target).finally(dropped)
    restoreFocus('.drops .wide-table')
    close()
  }
  const section = useRef<HTMLElement>(null)
  useEffect(() => section.current?.focus({ preventScroll: true }), [])
  const effect = useMeasuring(polled) && !target.label ? null : polled.data
  return <section ref={section} class="drop-preview" tabIndex={-1} aria-label="Preview of the drop" onKeyDown={e => e.key === 'Escape' && cancel()}>
    <h2>Drop {describe(target)}</h2>
    <PollStatus on={polled} />
    {effect ? <Consequences effect={effect} complete={polled.warnings.length === 0} /> : polled.error === '' && <p class="note">Evaluating rules and dashboards with and without the drop…</p>}
    {params.getAll('filter').some(f => !f.startsWith('__name__=')) && <p class="warning">The drop is not limited to the label values that you have selected in this view.</p>}
    <ActionStatus of={action} />
    <div class="tools">
      <ActionButton action={action} work={drop} class="danger" disabled={!effect}>Drop {target.label ? 'label' : 'metric'}{effect?.checks.some(breaks) && ' anyway'}</ActionButton>
      <button onClick={cancel}>Cancel</button>
      {target.label && target.metric && <a href={base + browseLink(params, { drop_metric: '' })}>Preview for all metrics</a>}
    </div>
  </section>
}

function Consequences({ effect, complete }: { effect: Effect, complete: boolean }): JSX.Element {
  const { label, references, lastRead } = effect
  const naming = references.filter(r => r.usesLabel)
  const series = (n: number): string => plural(n, 'series', 'series')
  const metrics = effect.metrics === 1 ? 'this metric' : 'these metrics'
  return <>
    {effect.metrics === 0 ? <p class="warning">No stored series match. Check the name.</p>
      : label ? <p>Every node will remove the label from new samples of {plural(effect.metrics, 'metric')}. In the last 2 hours, {series(label.series)} had it.</p>
      : <p>Every node will discard new samples of this metric, which has {costText(effect.cost)}.</p>}
    {effect.checks.length > 0 && <CheckList checks={effect.checks} />}
    {label && (label.series === 0 ? <p class="warning">Collisions cannot be checked without recent series.</p> : label.colliding === 0 ? <p>No series would collide.</p> : <p class="warning collisions">
      {series(label.colliding)} would collide and become {series(label.mergedInto)}. Their samples are not added up: if they exist at the same time, they overwrite each other or alternate, which makes rates wrong.
      {' '}For example, <code>{label.example[0]}</code> and <code>{label.example[1]}</code>.
    </p>)}
    {naming.length > 0 && <p class="warning references">The label is named in <References list={naming} />.</p>}
    {complete && references.length === 0 && <p>No dashboard or rule uses it.</p>}
    {lastRead ? <p class="warning">A query or rule last read {metrics} at <Since t={Date.parse(lastRead) / 1000} />.</p>
      : complete && <p>No query has read {metrics} since {time(Date.parse(effect.since) / 1000)}.</p>}
    <p class="note">Stored samples are kept. You can undo the drop at any time, but the {label ? 'label is not restored in' : 'undo does not restore'} the samples that arrive until then.</p>
    {label && <p class="note">After the drop or its undo, a sum can count a series twice for a few seconds, until the old series is marked as stale.</p>}
  </>
}

const maxReferences = 20

/** Lists dashboards and rules in a sentence. */
export function References({ list }: { list: Reference[] }): JSX.Element {
  return <>
    {list.slice(0, maxReferences).map((r, i) => <span key={i}>{i > 0 && ', '}<ReferenceLink to={r} /></span>)}
    {list.length > maxReferences && ` and ${list.length - maxReferences} more`}
  </>
}

/** Lists the drops in effect, newest first. */
export function DropList({ drops }: { drops: Polled<Drop[]> }): JSX.Element {
  const session = useSession()
  const action = useAction(drops)
  const remove = async (d: Drop): Promise<Undoable> => {
    await change(session, 'DELETE', d)
    restoreFocus(currentTab)
    return { text: `Stopped dropping ${describe(d)}.`, undo: () => change(session, 'POST', d) }
  }
  const list = drops.data ?? []
  return <>
    <PollStatus on={drops} />
    <ActionStatus of={action} />
    {list.length > 0 && <section class="drops" aria-label="Drops">
      <h2>Dropped from new samples <i>{plural(list.length, 'drop')}</i></h2>
      <div class="wide-table" tabIndex={0} role="region" aria-label="Drops in effect"><table>
        <thead><tr>{['Metric', 'Label', 'Since', 'By'].map(title => <th key={title} scope="col">{title}</th>)}<td /></tr></thead>
        <tbody>{list.map(d => <tr key={queryOf(d)}>
          <th scope="row">{d.metric ?? <i>all metrics</i>}</th><td class="word">{d.label ?? <i>the whole metric</i>}{d.suspended && <span class="warning"> is not being dropped, because {d.suspended}</span>}</td>
          <td class="word"><Since t={Date.parse(d.created) / 1000} /></td><td class="word">{d.by ?? '–'}</td>
          <td>{mayDrop(session) && <ActionButton action={action} work={() => remove(d)} aria-label={`Undo the drop of ${describe(d)}`}>Undo</ActionButton>}</td>
        </tr>)}</tbody>
      </table></div>
    </section>}
  </>
}
