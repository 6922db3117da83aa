import type { JSX } from 'preact'
import { base } from '../address'
import type { Labels } from '../result'
import { ofLabels } from './looks'
import { safe } from './markdown'
import type { Link } from './model'
import { address, interpolate, type Scope } from './variables'

interface Props {
  links: Link[]
  scope: Scope
  labels?: Labels
  value?: string
  text?: string // in the place of the title, of the first
}

const encoded = (labels: Labels): Labels => Object.fromEntries(Object.entries(labels).map(([n, v]) => [n, encodeURIComponent(v)]))

/** The address that a link leads to; empty: it is none to follow. */
function target({ url, dashboard, variables = {} }: Link, scope: Scope, labels: Labels): string {
  if (dashboard === undefined) {
    const to = address(ofLabels(url ?? '', encoded(labels)), scope)
    return safe(to) ? to : ''
  }
  const here = new URLSearchParams(location.search)
  const p = new URLSearchParams({ id: dashboard })
  for (const name of ['owner', 'range', 'end', 'from']) if (here.has(name)) p.set(name, here.get(name) ?? '')
  for (const [name, value] of here) if (name.startsWith('var-') && !(name.slice(4) in variables)) p.append(name, value)
  for (const [name, text] of Object.entries(variables)) {
    const whole = /^\$\{?(\w+)\}?$/.exec(text)?.[1]
    for (const value of scope.get(whole ?? '')?.values ?? [interpolate(ofLabels(text, labels), scope)]) p.append(`var-${name}`, value)
  }
  return `${base}dashboards?${p.toString()}`
}

export function Links({ links, scope, labels = {}, value = '', text }: Props): JSX.Element {
  return <>{links.map((l, i) => {
    const all = { ...labels, value }
    const title = interpolate(ofLabels(l.title, all), scope)
    const to = target(l, scope, all)
    const name = i === 0 && text !== undefined ? text : title
    return to === '' ? <span key={i}>{name}</span> : <a key={i} href={to} title={title}>{name}</a>
  })}</>
}
