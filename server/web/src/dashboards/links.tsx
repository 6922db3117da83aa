import type { JSX } from 'preact'
import { useContext } from 'preact/hooks'
import { base } from '../address'
import type { Labels } from '../result'
import { ofLabels } from './looks'
import { safe } from './markdown'
import type { Link } from './model'
import { putSelection, SelectionOf, type Selection } from './selection'
import { address, everything, interpolate, type Scope } from './variables'

interface Props {
  links: Link[]
  scope: Scope
  labels?: Labels
  value?: string
  text?: string // in the place of the title, of the first
}

const encoded = (labels: Labels): Labels => Object.fromEntries(Object.entries(labels).map(([n, v]) => [n, encodeURIComponent(v)]))

/** Returns the URL of a link, or '' if it must not be followed. */
function target({ url, dashboard, variables = {} }: Link, scope: Scope, labels: Labels, selection: Selection): string {
  if (dashboard === undefined) {
    const to = address(ofLabels(url ?? '', encoded(labels)), scope)
    return safe(to) ? to : ''
  }
  const here = new URLSearchParams(location.search)
  const p = new URLSearchParams({ id: dashboard })
  for (const name of ['owner', 'range', 'end', 'from']) if (here.has(name)) p.set(name, here.get(name) ?? '')
  for (const [name, text] of Object.entries(variables)) {
    const whole = /^\$\{?(\w+)\}?$/.exec(text)?.[1]
    for (const value of scope.get(whole ?? '')?.values ?? [interpolate(ofLabels(text, labels), scope)]) p.append(`var-${name}`, value)
  }

  // The URL can also have variables that only the previous dashboard and the next one use.
  putSelection(p, [...here].filter(([name]) => name.startsWith('var-')))

  // Variables at their default are passed too, unless they can depend on one that the link changes, or select nothing specific.
  const changed = selection.findIndex(([name]) => Object.hasOwn(variables, name.slice('var-'.length)))
  putSelection(p, selection.slice(0, changed < 0 ? undefined : changed).filter(([, value]) => value !== everything && value !== ''))
  return `${base}dashboards?${p.toString()}`
}

export function Links({ links, scope, labels = {}, value = '', text }: Props): JSX.Element {
  const selection = useContext(SelectionOf)
  return <>{links.map((l, i) => {
    const all = { ...labels, value }
    const title = interpolate(ofLabels(l.title, all), scope)
    const to = target(l, scope, all, selection)
    const name = i === 0 && text !== undefined ? text : title
    return to === '' ? <span key={i}>{name}</span> : <a key={i} href={to} title={title}>{name}</a>
  })}</>
}
