import type { Sample } from './losses'

/** A receiver of remote write. The counters are totals since the nodes started. */
export interface Destination { name: string, lag: number, sent: number, rejected: number, expired: number }

export const destinationMetrics = {
  lag: 'strandline_remote_write_lag_seconds',
  sent: 'strandline_remote_write_samples_total',
  rejected: 'strandline_remote_write_rejected_samples_total',
  expired: 'strandline_remote_write_expired_seconds_total',
}

/**
 * Lists the destinations of the connected node, which reports the lag of the whole cluster. The counters also include
 * the stored metrics of the other nodes. Those cannot add a destination, because a standby also stores the primary's metrics.
 */
export function destinations(own: Sample[], stored: Sample[], node: string): Destination[] {
  const all = node === '' ? own : [...own, ...stored.filter(s => s.labels.node !== node)]
  return own.filter(s => s.labels.__name__ === destinationMetrics.lag).map(({ labels: { destination: name = '' }, value: lag }) => {
    const total = (metric: string): number =>
      all.filter(s => s.labels.__name__ === metric && s.labels.destination === name).reduce((sum, s) => sum + s.value, 0)
    return { name, lag, sent: total(destinationMetrics.sent), rejected: total(destinationMetrics.rejected), expired: total(destinationMetrics.expired) }
  })
}
