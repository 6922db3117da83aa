import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { serverNow } from './clock'
import { Editor } from './editor'
import { plural } from './format'
import { useLazy } from './lazy'
import { exploreLimit } from './limit'
import { emptyNotice, warningsOf, type Pane } from './queries'
import { useSession } from './session'
import { useSettled } from './settled'
import type { Span } from './span'
import { useTick } from './tick'

interface Props {
  letter: string
  text: string
  expanded?: string // the text with its variables replaced; enables Explain for a query that has no pane
  pane: Pane | undefined
  span: Span
  heatmap?: boolean // the result is shown as a heatmap, which includes all series
  run: (text: string, typing?: boolean) => void
  end: (p: Pane) => void
  axis?: { isOwn: boolean, toggle: () => void }
  remove?: () => void // none: it is the only one
}

const loadExplain = async () => (await import('./explain/explain')).Explain

/** A query editor with its statistics, errors and hints. */
export function Query({ letter, text, pane, expanded = pane?.query ?? '', span, heatmap = false, run, end, axis, remove }: Props): JSX.Element {
  const [explained, explain] = useState(false)
  const { loaded: Explain, failed: loadFailed } = useLazy(explained ? loadExplain : null)
  const failed = pane !== undefined && pane.error !== ''
  const explainable = expanded.trim() !== '' && (!pane || pane.query === '' || pane.ready || failed)

  // An edit runs automatically only if it is complete. Until then, the results belong to another query, and are dimmed.
  const [draft, setDraft] = useState(text)
  useLayoutEffect(() => setDraft(text), [text])
  const isEdited = useSettled(draft !== text) && draft !== text

  // Removing the editor takes the focus from it. Running its text then would lead back to this view.
  const isMounted = useRef(true)
  useLayoutEffect(() => () => { isMounted.current = false }, [])

  const completionSpan = (): { start: number, end: number } => {
    const end = span.end ?? Math.ceil(serverNow())
    return { start: end - Math.max(3600, span.range), end }
  }
  return <section class={isEdited ? 'query edited' : 'query'} aria-label={`Query ${letter}`}>
    <b aria-hidden="true">{letter}</b>
    <Editor label={letter} text={text} error={pane?.error ?? ''} span={completionSpan} focus={text === ''} runOnBlur edit={setDraft}
      run={(query, typing) => isMounted.current && run(query, typing)} />
    <span class="facts">
      {isEdited ? <span class="warning">Press Enter to run</span> : <QueryStats pane={pane} live={span.end === null} end={end} />}
      {axis && <label title="Draw this query on a separate value axis"> <input type="checkbox" checked={axis.isOwn} onChange={axis.toggle} /> Own axis</label>}
      {explainable && <button class="quiet" aria-expanded={explained} onClick={() => explain(!explained)}>Explain</button>}
    </span>
    {remove && <button class="quiet" aria-label={`Remove query ${letter}`} title="Remove query" onClick={remove}>×</button>}
    <Notes text={text} pane={pane} heatmap={heatmap} ask={run} explain={() => explain(true)} />
    {explainable && Explain && <Explain query={expanded} span={span} step={pane?.ready && !failed ? pane.result.step : null} failed={failed} />}
    {loadFailed && <p class="error" role="alert">Failed to load the explanation. Reload the page.</p>}
  </section>
}

/** Shows the series count and duration of a query or, while it runs, the elapsed time and a cancel button. */
function QueryStats({ pane, live, end }: { pane: Pane | undefined, live: boolean, end: (p: Pane) => void }): JSX.Element | null {
  const connection = useSession().live
  const running = pane !== undefined && pane.query.trim() !== '' && !pane.ready && pane.error === ''
  useTick(500, running)
  if (!pane || pane.query.trim() === '' || pane.error !== '') return null
  const since = Math.floor((Date.now() - pane.asked) / 1000)
  if (running && live && connection.unreachable) return <span class="warning">Waiting for the server, which is unreachable.</span>
  if (running) return since < 1 ? null : <>Running for {since} s <button class="quiet" onClick={() => end(pane)}>Cancel</button></>
  return <>{plural(pane.result.total(), 'series', 'series')}{pane.took !== null && ` · ${Math.ceil(pane.took)} ms`}</>
}

interface NotesProps { text: string, pane: Pane | undefined, heatmap: boolean, ask: (query: string) => void, explain: () => void }

/** Shows the errors, warnings and hints of a query, with suggested fixes. */
function Notes({ text, pane, heatmap, ask, explain }: NotesProps): JSX.Element | null {
  if (!pane || pane.query.trim() === '') return null
  if (pane.error !== '') return <p class="error" role="alert">{pane.error}</p>
  if (!pane.ready) return null
  const total = pane.result.total()
  return <>
    {pane.hint && <p class="note">{pane.hint.text} {emptyNotice(pane)}{pane.hint.instead.map(x => <button key={x.name} onClick={() => ask(x.query)}>{x.name}</button>)}
      {!pane.hint.unknownMetric && pane.hint.instead.length === 0 && <> <button onClick={explain}>Find out why</button></>}
    </p>}
    {warningsOf(pane).map(w => <p key={w} class="note warning">{w}</p>)}
    {total > exploreLimit && heatmap && <p class="note">The heatmap includes all {plural(total, 'series', 'series')}. The legend lists only {exploreLimit.toLocaleString('en')} of them.</p>}
    {total > exploreLimit && !heatmap && <p class="note">Showing the {exploreLimit.toLocaleString('en')} highest of {total > pane.result.most && `the first ${pane.result.most.toLocaleString('en')} of `}{plural(total, 'series', 'series')}. Narrow the query, or <button onClick={() => ask(`topk(20, ${text})`)}>show the top 20</button></p>}
    {pane.result.histograms && <p class="note">Native histograms cannot be drawn as lines. <button onClick={() => ask(`histogram_quantile(0.99, ${text})`)}>Show the 99th percentile</button></p>}
  </>
}
