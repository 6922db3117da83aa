import type { JSX } from 'preact'
import { base } from './address'
import { useVariant } from './embedded'

/** States that the data is generated, if the server is that of `strandline demo`. */
export function DemoNotice(): JSX.Element | null {
  if (!useVariant().demo) return null
  return <aside class="demo-notice" aria-label="Demo">
    <b>Demo: all data is generated.</b> Watch the <a href={`${base}dashboards?id=shop`}>shop</a>: its checkouts start to fail after a minute.
    When an <a href={`${base}alerts`}>alert</a> fires, open it and click “What else changed?”
  </aside>
}
