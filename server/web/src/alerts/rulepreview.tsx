import type { JSX } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { serverNow } from '../clock'
import { seconds } from '../format'
import { conditions } from '../incident'
import { InRuleView, viewOfRule, ViewNote } from '../ruleview'
import { useSettled } from '../settled'
import type { Span } from '../span'
import { FiredSeries, interval, useBacktest, Verdict, verdictWarnings, week } from './backtest'
import { CoverageNote, useCoverage } from './coverage'
import { expressionOf, pendingOf, ruleOfDraft, type Draft } from './draft'
import { NotificationExample } from './notification'
import { QueryGraph } from './querygraph'
import type { Listed } from './stored'

const minRange = 3600 // seconds

/** Previews a draft in the view that its rule would have if the user saved it in a stored group, or in a new one. */
export function RulePreview({ draft, stored }: { draft: Draft, stored: Listed | undefined }): JSX.Element {
  const location = stored && { team: stored.team, tenant: stored.tenant ?? '', id: stored.id }
  const expr = useSettled(expressionOf({ ...draft, threshold: '0', source: '' })) // the value of the threshold does not affect the view
  const view = viewOfRule({ stored: { kind: 'groups', draft: true, ...location }, file: '', name: '' }, expr)
  return <InRuleView value={view}><Preview draft={draft} /></InRuleView>
}

/** Shows what a rule would have done: its graph, the history that it had, and for an alert its firings and a notification. */
function Preview({ draft }: { draft: Draft }): JSX.Element {
  const isAlert = draft.rule.alert !== undefined
  const query = useSettled(draft.rule.expr.trim())
  const expr = useSettled(expressionOf(draft))
  const pending = pendingOf(draft)
  const now = useMemo(() => Math.floor(serverNow()), [query])
  const coverage = useCoverage(query, week) // without the threshold, which does not change the selectors
  const isTested = isAlert && expr !== '' && pending !== null
  const backtest = useBacktest(isTested ? expr : '', pending ?? 0, seconds(draft.rule.keep_firing_for ?? '') ?? 0, now - now % interval)

  // Until the user zooms, the graph shows all history that the preview has.
  const [range, setRange] = useState(minRange)
  const [zoom, setZoom] = useState<Span | null>(null)
  useEffect(() => {
    if (!coverage.data) return
    const oldest = Math.min(now, ...coverage.data.selectors.flatMap(s => s.first ?? []))
    setRange(Math.min(Math.max(now - oldest, minRange), week))
  }, [coverage.data])

  if (query === '') return <div class="rule-preview"><p class="placeholder">Enter a query to see its graph, and when the alert would have fired.</p></div>
  if (coverage.error.includes('parse error')) return <div class="rule-preview"><div class="placeholder"><p class="error" role="status">{coverage.error}</p></div></div>
  const graphed = isAlert ? conditions(expr || query) : [{ expr: query, limit: null }]
  const periods = backtest.fired.flatMap(r => r.list)
  const lastFiring = periods.reduce((latest, p) => Math.max(latest, p.to - interval), 0)
  return <div class="rule-preview">
    <div class="backtest" role="status">
      {isTested && <Verdict backtest={backtest} coverage={coverage} />}
      {isAlert && !isTested && <p class="verdict note">{pending === null ? 'Enter a pending period such as 30s, 5m or 1h' : 'Enter a threshold'} to see when the alert would have fired.</p>}
      {coverage.error !== '' && <p class="error">Failed to check the history of the series: {coverage.error}</p>}
      {coverage.data && <CoverageNote of={coverage.data} />}
      <FiredSeries backtest={backtest} />
      <ViewNote />
    </div>
    <QueryGraph queries={graphed.map(c => c.expr)} limits={graphed.map(c => c.limit)} span={zoom ?? { range, end: now }} go={setZoom} periods={periods} periodsLabel="Would have fired"
      shownWarnings={isTested ? verdictWarnings(backtest) : []} />
    {isAlert && <NotificationExample rule={ruleOfDraft(draft)} query={lastFiring > 0 ? expr : graphed[0]?.expr ?? query} at={lastFiring > 0 ? lastFiring : null} />}
  </div>
}
