import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { pollInterval } from './client/feed'
import { plural } from './format'
import { usePolled } from './polled'
import { Result } from './result'
import { useSession } from './session'

const step = 5 // seconds
const pushedInterval = 15 // seconds between requests while the live query signals changes

/** The response with exclude_alerts. During an upgrade, a leader of release 0.8.0 still lists the alerts. */
interface ActiveAlerts { alerts: { state: string }[], excluded?: { firing: number } }

/**
 * The number of firing alerts, as the rules report it. ALERTS cannot provide that number, because its series outlast
 * a restart by the lookback delta. A live query, which all browser tabs share, only signals when to request it early.
 */
export function Firing(): JSX.Element | null {
  const { live, entered, denied } = useSession()
  const interval = live.state.is === 'polling' ? pollInterval : pushedInterval
  const { data, warnings, error, again } = usePolled<ActiveAlerts>(entered ? 'alerts' : '', { exclude_alerts: 'true' }, 1000 * interval)
  const [series, setSeries] = useState<number | null>(null)
  useEffect(() => {
    if (!entered) return undefined // nobody has signed in yet
    const result = new Result(step)
    return live.subscribe({
      query: 'count(ALERTS{alertstate="firing"})', result, on: {
        data: () => {
          result.trim(result.newest)
          setSeries(result.steps.get(Math.round(result.newest * 1000))?.values[0] ?? 0)
        },
        error: () => undefined, // the view of alerts says what is wrong
        missing: () => undefined,
        changed: () => undefined, // only the newest step is used
      },
    })
  }, [live, entered])
  const count = data?.excluded?.firing ?? data?.alerts.filter(a => a.state === 'firing').length ?? 0
  useEffect(() => {
    if (data && series !== null && series !== count) again()
  }, [series])
  const reconnecting = live.state.is === 'reconnecting'
  useEffect(() => reconnecting ? again : undefined, [reconnecting]) // afterwards, because the server may have restarted
  const problems = denied || error === '' ? warnings : [error]
  if (problems.length > 0) return <span class="count unknown" title={['The number of firing alerts is unknown:', ...problems].join('\n')}>{count > 0 && count.toLocaleString('en')}?</span>
  return count === 0 ? null : <span class="count" title={plural(count, 'firing alert')}>{count.toLocaleString('en')}</span>
}
