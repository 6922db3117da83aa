import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { base } from '../address'
import { short } from '../format'
import { manualLink } from '../manual'
import { errorMessage } from '../server'
import { useSession } from '../session'

interface RulePreview { match: string, keep: string, matchedSeries: number, series: number, samples: number, bytes: number, downsampleAfter?: string, downsampled?: number }

const example = `- {match: '{env="dev"}', keep: 7d}`

/** Runs a retention dry run for the configured rules, or for rules that the user enters. */
export function Retention({ retention }: { retention: string }): JSX.Element {
  const session = useSession()
  const [proposal, propose] = useState({ rules: '', retention: '' })
  const [result, show] = useState<{ running?: boolean, rules?: RulePreview[], warnings?: string[], error?: string }>({})
  const request = useRef<AbortController | null>(null)
  useEffect(() => () => request.current?.abort(), [])
  const edit = (change: Partial<typeof proposal>): void => {
    request.current?.abort()
    propose({ ...proposal, ...change })
    show({}) // the result was for other rules
  }
  const run = (e: Event): void => {
    e.preventDefault()
    const { signal } = request.current = new AbortController()
    show({ running: true })
    session.server.answer('admin/retention/dry_run', { rules: proposal.rules.trimEnd(), retention: proposal.retention.trim() }, signal, true).then(
      ({ data, warnings = [] }) => show({ rules: (data as { rules: RulePreview[] }).rules, warnings }),
      (error: unknown) => signal.aborted || show({ error: errorMessage(error) }))
  }
  const downsamples = result.rules?.some(r => r.downsampleAfter !== undefined) === true
  return <section class="retention" aria-label="Retention dry run">
    <h2>Retention dry run</h2>
    <p class="note">
      Shows what each <a href={base + manualLink('retention')}>retention rule</a> would remove, without deleting anything.{' '}
      {session.may('admin') ? 'Leave a field empty to use the configured value.' : <>It requires the <code>admin</code> role.</>}
    </p>
    {session.may('admin') && <form onSubmit={run}>
      <textarea rows={3} aria-label="Retention rules (YAML list)" placeholder={example} spellcheck={false} value={proposal.rules} onInput={e => edit({ rules: e.currentTarget.value })} />
      <div class="filters">
        <label>Default retention <input size={6} placeholder={retention} value={proposal.retention} onInput={e => edit({ retention: e.currentTarget.value })} /></label>
        <button aria-busy={result.running === true} disabled={result.running === true}>{result.running ? 'Counting…' : 'Dry run'}</button>
      </div>
    </form>}
    {result.error !== undefined && <p class="error" role="alert">{result.error}</p>}
    {result.warnings?.map(w => <p key={w} class="note warning">{w}</p>)}
    {result.rules && <div class="wide-table" tabIndex={0} role="region" aria-label="Dry run result"><table>
      <thead><tr><th scope="col">Rule</th><th scope="col">Keep</th>{['Matched series', 'Affected series', 'Samples removed', 'Estimated size', ...downsamples ? ['Samples downsampled'] : []].map(h => <th key={h} scope="col" class="number">{h}</th>)}</tr></thead>
      <tbody>{result.rules.map(r => <tr key={r.match}>
        <th scope="row">{r.match === '' ? 'All other series' : <code>{r.match}</code>}</th>
        <td class="word">{r.keep === '0' ? 'forever' : r.keep}</td>
        {[r.matchedSeries, r.series, r.samples].map((n, i) => <td key={i} class="number">{n.toLocaleString('en')}</td>)}
        <td class="number">{short(r.bytes, 'bytes')}</td>
        {downsamples && <td class="number">{(r.downsampled ?? 0).toLocaleString('en')}</td>}
      </tr>)}</tbody>
    </table></div>}
  </section>
}
