import { useEffect, useMemo, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import type { Completer } from './complete'
import { Editor } from './editor'
import { Explain } from './explain'
import { plural } from './format'
import type { Pane } from './queries'
import { isRange, Samples } from './samples'
import { useSession } from './session'
import type { Span } from './span'

interface Props {
  letter: string
  text: string
  pane: Pane | undefined
  span: Span
  completer: Completer
  run: (text: string, typing?: boolean) => void
  end: (p: Pane) => void
  remove?: () => void // none: it is the only one
}

/** A query to edit, with all that is to be said of it. */
export function Query({ letter, text, pane, span, completer, run, end, remove }: Props): JSX.Element {
  const { denied } = useSession()
  const [explained, explain] = useState(false)
  const range = useMemo(() => isRange(text), [text])
  const ready = pane?.ready && !denied
  return <section class="query" aria-label={`Query ${letter}`}>
    <b aria-hidden="true">{letter}</b>
    <Editor label={letter} text={text} error={pane?.error ?? ''} completer={completer} focus={text === ''} run={run} />
    <span class="facts">
      {!denied && <Facts pane={pane} end={end} />}
      {ready && <button class="quiet" aria-expanded={explained} onClick={() => explain(!explained)}>explain</button>}
    </span>
    {remove && <button class="quiet" aria-label={`Remove query ${letter}`} title="Remove this query" onClick={remove}>×</button>}
    <Notes pane={pane} denied={denied} ask={run} />
    {range && !denied && <Samples key={text} query={text} end={span.end} />}
    {explained && ready && <Explain query={pane.query} span={span} />}
  </section>
}

/** How much a query gave and how long it took; while it runs, since when, and a way to end it. */
function Facts({ pane, end }: { pane: Pane | undefined, end: (p: Pane) => void }): JSX.Element | null {
  const waits = pane !== undefined && pane.query.trim() !== '' && !pane.ready && pane.error === ''
  const [, tick] = useState(0)
  useEffect(() => {
    if (!waits) return undefined
    const timer = setInterval(() => tick(n => n + 1), 500)
    return () => clearInterval(timer)
  }, [waits])
  if (!pane || pane.query.trim() === '' || pane.error !== '') return null
  const since = Math.floor((Date.now() - pane.asked) / 1000)
  if (waits) return since < 1 ? null : <>asked {since} s ago <button class="quiet" onClick={() => end(pane)}>Stop</button></>
  return <>{plural(pane.result.total(), 'series', 'series')}{pane.took !== null && ` · ${Math.ceil(pane.took)} ms`}</>
}

/** What is to be said of a query, beside it, with the remedy. */
function Notes({ pane, denied, ask }: { pane: Pane | undefined, denied: boolean, ask: (query: string) => void }): JSX.Element | null {
  if (!pane || pane.query.trim() === '') return null
  if (pane.error !== '') return denied ? null : <p class="error" role="alert">{pane.error}</p>
  if (!pane.ready) return null
  const total = pane.result.total()
  return <>
    {pane.hint && <p class="note">{pane.hint.text} {pane.hint.instead.map(x => <button key={x.name} onClick={() => ask(x.query)}>{x.name}</button>)}</p>}
    {pane.warnings.map(w => <p key={w} class="note warning">{w}</p>)}
    {total > pane.result.most && <p class="note">{pane.result.most.toLocaleString('en')} of {plural(total, 'series', 'series')} are shown. Narrow the query, or <button onClick={() => ask(`topk(20, ${pane.query})`)}>take the 20 highest</button></p>}
    {pane.result.histograms && <p class="note">Native histograms have no line of their own. <button onClick={() => ask(`histogram_quantile(0.99, ${pane.query})`)}>Show the 99th percentile</button></p>}
  </>
}
