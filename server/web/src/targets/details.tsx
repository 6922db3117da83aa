import type { JSX } from 'preact'
import { selector } from '../csv'
import { short } from '../format'
import { graphOf, Marks, Since } from '../parts'
import { PollStatus, usePolled } from '../polled'
import type { Labels } from '../result'
import { isActive, type ActiveTarget, type DroppedTarget, type Target } from './model'

/** All information about one target. */
export function Details({ target }: { target: Target }): JSX.Element {
  return <>
    {isActive(target) ? <Scrape target={target} /> : <DropReason target={target} />}
    {Object.keys(target.discoveredLabels).length > 0 && <LabelList title="Discovered labels" labels={target.discoveredLabels} />}
  </>
}

const LabelList = ({ title, labels }: { title: string, labels: Labels }): JSX.Element => <p><b>{title}:</b> <Marks labels={labels} names={Object.keys(labels)} /></p>

function Scrape({ target }: { target: ActiveTarget }): JSX.Element {
  const last = Date.parse(target.lastScrape) / 1000
  const graph = (metric: string, text: string): JSX.Element => <a href={graphOf(selector({ ...target.labels, __name__: metric }))}>{text}</a>
  return <>
    {target.lastError !== '' && <p class="error">{target.lastError}</p>}
    <p><b>Endpoint:</b> <a href={target.scrapeUrl} target="_blank" rel="noreferrer">{target.scrapeUrl}</a>{target.node && `, scraped by ${target.node}`}</p>
    <p><b>Last scrape:</b> {last > 0 ? <><Since t={last} />, took {short(target.lastScrapeDuration, 'seconds')}</> : 'none'} (interval {target.scrapeInterval}, timeout {target.scrapeTimeout})</p>
    <p><b>Graphs:</b> {graph('up', 'Health')} · {graph('scrape_duration_seconds', 'Scrape duration')} · {graph('scrape_samples_scraped', 'Samples per scrape')}</p>
    <LabelList title="Labels" labels={target.labels} />
  </>
}

interface RelabelStep { keep: boolean, rule: { action?: string, source_labels?: string[], regex?: string } }

/** Names the relabeling rule that dropped a target. */
function DropReason({ target }: { target: DroppedTarget }): JSX.Element {
  const polled = usePolled<{ steps: RelabelStep[] }>('targets/relabel_steps', { scrapePool: target.scrapePool, labels: JSON.stringify(target.discoveredLabels) }, 0)
  const index = polled.data?.steps.findIndex(s => !s.keep) ?? -1
  const rule = polled.data?.steps[index]?.rule
  return <>
    <PollStatus on={polled} />
    <p>Dropped by {rule ? <>rule {index + 1} of <code>relabel_configs</code>: <code>action: {rule.action}, source_labels: [{rule.source_labels?.join(', ')}], regex: {rule.regex}</code></> : 'relabeling.'}</p>
  </>
}
