import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { plural, short } from '../format'
import { settingsOf } from '../manual'
import { usePolled } from '../polled'
import { clusterSeriesUsage, limitUsage } from './limits'
import { useOwn } from './status'

export type Settings = Record<string, string>

// Each entry has the setting that defines a limit, the gauge that reports its usage, and a label.
const limits = [
  ['max-series', 'strandline_head_series', 'Active series'],
  ['live-max-queries', 'strandline_live_queries', 'Live queries'],
  ['alert-max-subscriptions', 'strandline_alert_subscriptions', 'Alert subscriptions'],
] as const
const usedRatio = 'strandline_series_limit_used_ratio'

/** Shows the usage of the server-wide limits, and the configuration in effect. */
export function LimitsAndSettings({ settings, search, find }: { settings: Settings, search: string, find: (search: string) => void }): JSX.Element {
  const own = useOwn([usedRatio, ...limits.map(l => l[1])])
  const memory = own(usedRatio, 'memory limit') // usually reached before max-series
  const [open, toggle] = useState(search !== '')
  const manual = usePolled<{ name: string, text: string }[]>(open ? 'manual' : '', {}, 0).data
  const help = useMemo(() => new Map(settingsOf(manual ?? []).map(e => [e.name, e.text])), [manual])
  const names = Object.keys(settings).sort().filter(n => [n, settings[n], help.get(n)].some(text => text?.includes(search.trim())))
  return <section>
    <h2>Limits</h2>
    <table class="limits"><tbody>{memory > 0 && <tr>
      <th scope="row">Memory for series</th>
      <td><meter high={0.8} value={memory} aria-hidden="true" /></td>
      <td>{short(memory, 'ratio', 0)} used</td>
      <td class="word">memory limit</td>
    </tr>}{limits.map(([name, gauge, label]) => {
      const limit = Number(settings[name])
      const { used, text } = name === 'max-series' && settings['cluster-node']
        ? clusterSeriesUsage(own(gauge), own(usedRatio, name), limit) : limitUsage(own(gauge), limit)
      return <tr key={name}>
        <th scope="row">{label}</th>
        <td>{limit > 0 && <meter min={0} max={limit} high={0.9 * limit} value={used} aria-hidden="true" />}</td>
        <td>{text}</td>
        <td class="word"><code>{name}</code></td>
      </tr>
    })}</tbody></table>
    <details open={open} onToggle={e => toggle(e.currentTarget.open)}>
      <summary><b>Configuration</b> <i>{plural(Object.keys(settings).length, 'setting')}</i></summary>
      <input type="search" aria-label="Search settings" placeholder="Search settings" value={search} onInput={e => find(e.currentTarget.value)} />
      <table class="settings"><tbody>{names.map(n => <tr key={n}><th scope="row"><code>{n}</code></th><td class="word">{settings[n] === '' ? '–' : settings[n]}</td><td class="word help">{help.get(n)}</td></tr>)}</tbody></table>
    </details>
  </section>
}

export interface Runtime { startTime: string, hostname: string, reloadConfigSuccess: boolean, GOMAXPROCS: number }

/** The version of the program; what the API calls one is that of Prometheus whose answers it gives. */
export const useVersion = (): string => usePolled<{ revision: string }>('status/buildinfo', {}, 0).data?.revision ?? ''
