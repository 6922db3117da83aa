import { useEffect, useMemo, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base } from '../address'
import { time } from '../format'
import { manualLink } from '../manual'
import { useOwnSelector } from '../ownseries'
import { Queries } from '../queries'
import type { Frame, Row } from '../result'
import { useSession } from '../session'

const checks = [
  ['strandline_read_only', 'is rejecting writes because its disk is almost full', manualLink('storage')],
  ['strandline_blocks_quarantined', 'has corrupt blocks, and queries that read them fail', manualLink('recovery', 'corrupt-blocks')],
] as const

const lookback = { range: 6 * 3600, end: null }
const every = 60

/** When the values that a row has now began; null: they don't go on, or began before the frame. */
function begun({ times }: Frame, { values }: Row): { now: boolean, since: number | null } {
  const last = values.length - 1
  let i = last
  while (i >= 0 && (values[i] ?? null) !== null) i--
  return { now: i < last, since: i < 0 ? null : times[i + 1] ?? null }
}

/** A banner that reports degraded storage or stale data, and when the problem started. */
export function Health({ newest }: { newest: () => number }): JSX.Element | null {
  const session = useSession()
  const [, redraw] = useState(0)
  const queries = useMemo(() => new Queries(session, () => redraw(n => n + 1)), [])
  const own = useOwnSelector()
  useEffect(() => () => queries.close(), [])
  useEffect(() => {
    if (own !== '') queries.show(checks.map(([metric]) => `${metric}{${own}} > 0`), lookback, every)
  }, [own])
  const { frame } = queries
  const disconnected = session.live.unreachable && newest() > 0
  const found = frame.rows.flatMap(r => {
    const { now, since } = begun(frame, r)
    const [, message, link = ''] = checks[r.query] ?? []
    return now && message ? [{ id: r.id, instance: r.labels.instance ?? 'The server', message, link, since }] : []
  })
  if (!disconnected && found.length === 0) return null
  return <div class="banner" role="status">
    {disconnected && <p class="warning">The server is unreachable. Showing data as of {time(newest())}.</p>}
    {found.map(f => <p key={f.id} class="warning">{f.instance} {f.message} ({f.since === null ? 'for more than 6 hours' : `since ${time(f.since)}`}). <a href={base + f.link}>Learn more</a></p>)}
  </div>
}
