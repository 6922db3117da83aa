import type { JSX } from 'preact'
import { base } from '../address'
import { plural } from '../format'
import { manualLink } from '../manual'

/** An entry of /api/v1/kubernetes/objects. */
export interface KubernetesObject {
  kind: string
  namespace: string
  name: string
  error?: string
  warnings?: string[]
}

const nameOf = (o: KubernetesObject): string => `${o.kind} ${o.namespace === '' ? '' : `${o.namespace}/`}${o.name}`

/** The Kubernetes objects that the server watches, with the invalid ones first. */
export function Objects({ objects }: { objects: KubernetesObject[] }): JSX.Element {
  const invalid = objects.filter(o => o.error)
  const warned = objects.filter(o => !o.error && o.warnings)
  const sorted = [...invalid, ...warned, ...objects.filter(o => !o.error && !o.warnings)]
  return <details class="objects" open={invalid.length > 0}>
    <summary>{plural(objects.length, 'Kubernetes object')}{invalid.length > 0 && <>, <span class="error">{invalid.length.toLocaleString('en')} invalid</span></>}
      {warned.length > 0 && <>, <span class="warning">{warned.length.toLocaleString('en')} with warnings</span></>}</summary>
    <ul tabIndex={0} aria-label="Kubernetes objects">
      {sorted.map(o => <li key={nameOf(o)}>
        <b>{nameOf(o)}</b>
        {o.error && <p class="error">{o.error}</p>}
        {o.warnings?.map(w => <p key={w} class="note warning">{w}</p>)}
      </li>)}
    </ul>
    <p class="note">See <a href={base + manualLink('kubernetes-discovery')}>Kubernetes discovery</a> in the manual.</p>
  </details>
}
