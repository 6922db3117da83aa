import type { JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { PollStatus, usePolled } from '../polled'
import type { Labels } from '../result'

const descriptions = {
  received: 'has received this alert',
  silenced: 'has received and silenced this alert',
  inhibited: 'has received this alert, but another alert inhibits it',
  muted: 'has received this alert, but a time interval mutes it',
  missing: 'has not received this alert',
  dropped: 'is not sent this alert, because alert_relabel_configs drops it',
  unknown: 'did not report the state of this alert',
}

/** The response of /api/v1/alert_delivery. */
interface Deliveries { alertmanagers: { url: string, state: keyof typeof descriptions, receivers?: string[], error?: string }[] }

/** Shows the state of a firing alert in each Alertmanager. It reloads immediately when the number of its silences changes. */
export function Delivery({ labels, silences }: { labels: Labels, silences: number }): JSX.Element {
  const polled = usePolled<Deliveries>('alert_delivery', { alert: JSON.stringify(labels) }, 10_000)
  useEffect(() => {
    if (polled.data) polled.again()
  }, [silences])
  return <>
    <PollStatus on={polled} />
    <ul class="delivery">{polled.data?.alertmanagers.map(({ url, state, receivers, error }) =>
      <li key={url}>
        <p class={['missing', 'dropped', 'unknown'].includes(state) ? 'warning' : ''}>{url} {descriptions[state]}{error && `: ${error}`}.</p>
        {receivers && <p><i>Receivers:</i> {receivers.join(', ')}</p>}
      </li>)}</ul>
  </>
}
