import { useEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base } from './address'
import { matcherHelp, parseMatchers } from './alerts/silences'
import { commonLabels, familyFilter, formatBefore, formatValue, operatorOf, queryOf, remarkOf, selectorOf, type Change, type Changes } from './changerows'
import { duration, time } from './format'
import { matcher } from './matchers'
import { useLoaded } from './polled'
import { keyOf } from './result'
import { useSession } from './session'
import { Spark } from './spark'
import { Name } from './tables'
import { linkTo, withRelatedQuery, type View } from './view'

type FixedView = View & { end: number }

interface Result { data: Changes, warnings: string[], start: number, end: number }

/** Returns the selector for the text of the filter, which has matchers or a metric name, or null if that is invalid. */
function parseFilter(text: string): string | null {
  if (/^[a-zA-Z_:][\w:]*$/.test(text.trim())) return text.trim()
  const matchers = parseMatchers(text)?.map(m => matcher(m.name, operatorOf(m), m.value))
  return matchers ? selectorOf(matchers) : null
}

/** Requests the changes. While it loads, result is the previous one. */
function useChanges({ range, end, changesFilter }: FixedView): { result: Result | null, error: string, isLoading: boolean } {
  const { server } = useSession()
  const selector = parseFilter(changesFilter)
  const load = async (signal: AbortSignal): Promise<Result> => {
    const start = end - range
    const { data, warnings = [] } = await server.answer('changes', { start: String(start), end: String(end), 'match[]': selector ?? '' }, signal)
    return { data: data as Changes, warnings, start, end }
  }
  const { data, error, loading } = useLoaded(selector === null ? null : load, [end, range, selector], 0)

  const failure = selector === null ? matcherHelp : error
  return failure === '' ? { result: data, error: '', isLoading: loading } : { result: null, error: failure, isLoading: false }
}

/** Lists the metrics that changed in the time range, most significant first. Each can be added to the graph. */
export function Changed({ view, show }: { view: FixedView, show: (view: View) => void }): JSX.Element {
  const { result, error, isLoading } = useChanges(view)
  const [draft, setDraft] = useState(view.changesFilter)
  useEffect(() => setDraft(view.changesFilter), [view.changesFilter])
  const form = useRef<HTMLFormElement>(null)
  const hasResult = result !== null
  useEffect(() => { // The list is below the graph, which can fill the screen.
    if (hasResult) form.current?.scrollIntoView({ block: 'nearest' })
  }, [hasResult])
  const submit = (e: Event): void => { // A search reads all series, so it does not run after each key.
    e.preventDefault()
    show({ ...view, changesFilter: draft.trim() })
  }
  return <section class="changes" aria-label="What else changed?" aria-busy={isLoading}>
    <form ref={form} onSubmit={submit}>
      <h2>What else changed?</h2>
      <input name="changes-filter" aria-label="Filter the changes by labels" placeholder="Filter by labels: namespace=shop job!=node" spellcheck={false}
        autocapitalize="off" autocomplete="off" value={draft} onInput={e => setDraft(e.currentTarget.value)} />
      <button>Filter</button>
    </form>
    {error !== '' && <p class="error" role="alert">{error}</p>}
    {isLoading && <p class="note" role="status">Comparing the series with the preceding period…</p>}
    {result?.warnings.map(warning => <p key={warning} class="note warning">{warning}</p>)}
    {result && <ChangeTable result={result} view={view} />}
  </section>
}

function ChangeTable({ result, view }: { result: Result, view: View }): JSX.Element | null {
  const { changes, history_seconds: history } = result.data
  const baseline = `the preceding ${history === undefined ? 'period' : duration(Math.round(history / 60) * 60)}`
  if (changes.length === 0) {
    if (result.warnings.length > 0) return null
    return <p class="note">No metrics changed significantly, compared with {baseline}. Try a time range that is closer to the event.</p>
  }
  const common = commonLabels(changes)
  const differing = (c: Change): string[] => Object.keys(c.metric).filter(name => !(name in common))
  return <table>
    <caption>
      Metrics that changed from {time(result.start)} to {time(result.end)}, compared with {baseline}, the most significant first
      {Object.keys(common).length > 0 && <>. All have <Name labels={common} differ={Object.keys(common)} /></>}
    </caption>
    <thead><tr>
      <th scope="col">Metric</th><th scope="col">History</th><th scope="col" class="number">Before</th><th scope="col" class="number">During</th>
    </tr></thead>
    <tbody>{changes.map(c => <tr key={keyOf(c.metric) + remarkOf(c)}>
      <th scope="row">
        <a title="Add to the graph" href={base + linkTo(withRelatedQuery(view, queryOf(c)))}>
          <Name labels={c.metric} differ={differing(c)} />
        </a>
        {c.series > 1 && <span class="note"> and <a title="List the changed series of this metric"
          href={base + linkTo({ ...view, changesFilter: familyFilter(c, view.changesFilter) })}>{c.series - 1} more</a></span>}
        {remarkOf(c) !== '' && <small>{remarkOf(c)}</small>}
      </th>
      <td><Spark values={c.values} marked={markedPart(result, c.values.length)} /></td>
      <td>{formatBefore(c)}</td><td>{formatValue(c, c.during)}</td>
    </tr>)}</tbody>
  </table>
}

/** Returns the selected range as fractions of a sparkline, whose points are the middles of the steps. */
function markedPart({ data, start, end }: Result, steps: number): [number, number] {
  const { start: first, step } = data
  const fraction = (t: number): number => ((t - first) / step - 0.5) / (steps - 1)
  return [fraction(start), fraction(Math.max(end, start + step))]
}
