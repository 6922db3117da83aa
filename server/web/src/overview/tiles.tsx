import type { JSX } from 'preact'
import { base } from '../address'
import type { Silences } from '../alerts/silences'
import { useServerHealth } from '../cluster/health'
import { plural } from '../format'
import { State } from '../parts'
import type { Polled } from '../polled'
import type { Summary } from './summary'

/** A link to an area of the UI with its state. */
function Tile({ name, to, summary: { state, headline, detail } }: { name: string, to: string, summary: Summary }): JSX.Element {
  return <a class={`tile ${state}`} href={base + to}>
    <span class="note">{name}</span>
    <b><State is={state} word={headline} /></b>
    <span class="note">{detail}</span>
  </a>
}

/** A tile whose summary comes from a request. It does not report a good state if the response is outdated or incomplete. */
export function PolledTile({ name, to, source, summary }: { name: string, to: string, source: Polled<unknown>, summary: Summary }): JSX.Element {
  const [warning] = source.warnings
  const shown = (): Summary => {
    if (source.error !== '') return { state: 'unknown', headline: 'Unknown', detail: source.error }
    if (source.data === null) return { state: 'unknown', headline: 'Loading…', detail: '' }
    if (warning === undefined) return summary

    const reportsProblem = summary.state === 'failing' || summary.state === 'ticket'
    return reportsProblem ? { ...summary, detail: warning } : { state: 'unknown', headline: 'Unknown', detail: warning }
  }
  return <Tile name={name} to={to} summary={shown()} />
}

/** The health of the server or cluster. It requires a user without a scope. */
export function ServerTile({ silences }: { silences: Polled<Silences> }): JSX.Element {
  const { safety, found, status } = useServerHealth(silences)
  const name = status.data ? 'Cluster' : 'Server'
  if (safety.state === 'failing' || safety.state === 'unknown') return <Tile name={name} to="cluster" summary={safety} />

  // Targets that are down have their own tile.
  const [first, ...more] = found.filter(p => p.view?.to !== 'targets?health=down')
  const summary: Summary = first
    ? { state: 'ticket', headline: plural(more.length + 1, 'problem'), detail: first.what }
    : { state: 'ok', headline: 'Healthy', detail: safety.headline }
  return <Tile name={name} to="cluster" summary={summary} />
}
