import { plural } from '../format'
import { manualLink } from '../manual'
import { keyOf, type Labels } from '../result'

/** A value of one of the server's own metrics. The labels include __name__, and node in a cluster. */
export interface Sample { labels: Labels, value: number }

/** A counter of failures that lose or delay alerts or samples. */
interface Failure {
  /** Returns the message for n failures. Series that have the same message are added up. */
  what: (n: number, labels: Labels) => string
  counts?: (labels: Labels) => boolean
  remedy: string
  manual: string
}

const alerting = manualLink('errors', 'rules-and-alerts')
const writes = manualLink('errors', 'writes')
const were = (n: number, one: string, many = `${one}s`): string => plural(n, `${one} was`, `${many} were`)

const reasons: Labels = {
  bad_labels: 'invalid labels', bad_sample: 'invalid samples', too_old: 'timestamps too old', too_new: 'timestamps in the future', series_limit: 'series limit reached',
  out_of_scope: 'outside the scope of the client', shared_series: 'several senders share the series',
}

const failures: Record<string, Failure> = {
  strandline_alertmanager_dropped_total: {
    what: (n, l) => `${were(n, 'alert')} dropped instead of being sent to ${l.alertmanager ?? ''}`,
    remedy: 'Check the alertmanagers setting, and that Alertmanager is running. The server log shows the error.', manual: alerting,
  },
  strandline_rule_evaluation_failures_total: {
    what: n => `${plural(n, 'rule evaluation')} failed`,
    remedy: 'A failing rule cannot fire alerts or record samples. Its error is shown under Alerts > Rules.', manual: alerting,
  },
  strandline_rule_group_iterations_missed_total: {
    what: n => `${were(n, 'rule group evaluation')} skipped`,
    remedy: 'A group takes longer than its interval. Find it under Alerts > Rules, then split it or increase its interval.', manual: alerting,
  },
  strandline_alert_subscription_evaluation_failures_total: {
    what: n => `${plural(n, 'alert subscription evaluation')} failed`, remedy: 'The error is shown under Alerts > Subscriptions.', manual: alerting,
  },
  strandline_alert_subscription_messages_dropped_total: {
    what: n => `${were(n, 'webhook notification')} dropped from a full queue`, remedy: 'Check the receivers under Alerts > Subscriptions.', manual: alerting,
  },
  strandline_rule_webhook_messages_dropped_total: {
    what: n => `${were(n, 'webhook notification')} dropped from the full queue of a rule`, remedy: 'Check the receivers under Alerts > Rules.', manual: alerting,
  },
  strandline_webhook_dropped_total: {
    what: (n, l) => `${were(n, `${l.reason ?? ''} webhook notification`)} discarded`, counts: l => l.reason !== 'orphaned',
    remedy: 'Check the receivers under Alerts > Rules.', manual: alerting,
  },
  strandline_webhook_failed_attempts_total: {
    what: n => `${plural(n, 'webhook delivery attempt')} failed`, remedy: 'Deliveries are retried for 24 hours. Check the receivers under Alerts > Rules.', manual: alerting,
  },
  strandline_ingest_refused_series_total: {
    what: (n, l) => `Samples of ${plural(n, 'series', 'series')} were rejected (${reasons[l.reason ?? ''] ?? 'other reasons'})`,
    remedy: 'Senders do not retry them. The server log lists affected series.', manual: writes,
  },
  strandline_scrape_dropped_samples_total: {
    what: n => `${were(n, 'scraped sample')} dropped`, remedy: 'The write failed, or a target exposed duplicate series. The server log shows the cause.', manual: writes,
  },
  strandline_kafka_skipped_records_total: {
    what: (n, l) => `${were(n, 'record')} skipped in the Kafka topic ${l.topic ?? ''}`,
    remedy: 'They were invalid, or Kafka deleted them before they were consumed. The server log shows the cause.', manual: writes,
  },
  strandline_samples_too_old_total: {
    what: n => `${were(n, 'sample')} dropped for being older than the retention period`, remedy: 'Check the clocks of the senders, or increase the retention setting.', manual: writes,
  },
  strandline_http_requests_total: {
    what: (n, l) => `${plural(n, 'write request')} failed with HTTP status ${l.code ?? ''}`, counts: l => l.route === 'write' && Number(l.code) >= 400,
    remedy: 'Senders discard the samples after a 4xx status, and retry for a limited time after a 5xx status. The log of the sender shows the error.', manual: writes,
  },
}

export const failureCounters = Object.keys(failures)

/** Returns how much each counter has increased. A counter that is lower than before was reset by a restart. */
export function increases(now: Sample[], before: Sample[]): Sample[] {
  const earlier = new Map(before.map(s => [keyOf(s.labels), s.value]))
  return now.map(({ labels, value }) => {
    const then = earlier.get(keyOf(labels)) ?? 0
    return { labels, value: value < then ? value : value - then }
  })
}

/** Describes the failures that counters have recorded. period is a phrase such as "in the last 15 minutes". */
export function losses(samples: Sample[], period: string): { what: string, remedy: string, manual: string }[] {
  return Object.entries(failures).flatMap(([name, { what, counts, remedy, manual }]) => {
    const sums = new Map<string, Sample>()
    for (const { labels, value } of samples) {
      if (labels.__name__ !== name || value <= 0 || counts?.(labels) === false) continue
      const key = what(0, labels) + (labels.node ?? '')
      sums.set(key, { labels, value: value + (sums.get(key)?.value ?? 0) })
    }
    return [...sums.values()].map(({ labels, value }) => ({ what: `${what(value, labels)}${labels.node ? ` on ${labels.node}` : ''} ${period}.`, remedy, manual }))
  })
}
