import type { JSX } from 'preact'
import { time } from '../format'
import { Marks } from '../parts'
import { PollStatus, usePolled } from '../polled'
import type { Labels } from '../result'
import { useSettled } from '../settled'
import { PairList } from './pairs'
import type { StoredRule } from './stored'

/** The response of /api/v1/alert_preview. */
interface Example { labels: Labels, annotations: Labels, has_series: boolean, error?: string, warnings?: string[] }

/** Shows the notification that a rule would send for one series of a query, at a time or now. The server expands the templates. */
export function NotificationExample({ rule, query, at }: { rule: StoredRule, query: string, at: number | null }): JSX.Element {
  const templates = useSettled(JSON.stringify({ alert: rule.alert, labels: rule.labels, annotations: rule.annotations }))
  const polled = usePolled<Example>('alert_preview', { query, templates, ...at !== null && { time: String(at) } }, 0)
  const example = polled.error === '' ? polled.data : null
  const source = at === null ? 'with the current value of one series' : `for one series at ${time(at)}`
  return <div class="notification">
    <p class="note">Example notification{example?.has_series && `, ${source}`}</p>
    <PollStatus on={{ ...polled, at: 0 }} />
    {example && <>
      <p><b>{example.labels.alertname ?? 'Unnamed alert'}</b> <Marks labels={example.labels} names={Object.keys(example.labels).filter(n => n !== 'alertname')} /></p>
      <PairList of={example.annotations} />
      {example.error && <p class="error">{example.error}</p>}
      {example.warnings?.map(text => <p key={text} class="warning changing-label" role="status">Warning: {text}.</p>)}
      {!example.has_series && <p class="warning">The query returns no series, so <code>$labels</code> is empty and <code>$value</code> is 0 in this example.</p>}
    </>}
  </div>
}
