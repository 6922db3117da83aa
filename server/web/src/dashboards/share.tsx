import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, go } from '../address'
import { serverNow } from '../clock'
import { download } from '../download'
import { useVariant } from '../embedded'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { pausedAt, putSpan, type Span } from '../span'
import { Check } from './fields'
import { Menu } from './menu'
import { pathOf } from './owner'

/** Offers a link to the current view of a dashboard, and the dashboard as a file. staleSince returns 0 while the data is current. */
export function Share({ id, team, span, staleSince }: { id: string, team: string, span: Span, staleSince: () => number }): JSX.Element {
  const { server } = useSession()
  const { embedded } = useVariant()
  const [error, fail] = useState('')
  const save = (format: string, name: string): void => {
    fail('')
    server.file(pathOf(id, team, { format })).then(file => download(name, file), (e: unknown) => fail(errorMessage(e)))
  }
  return <Menu stays text="Share">{() => <>
    <ShareLink span={span} staleSince={staleSince} />
    <button onClick={() => save('yaml', `${id}.yaml`)}>Export YAML</button>
    {!embedded && <button onClick={() => save('grafana', `${id}.json`)}>Export for Grafana</button>}
    {error !== '' && <p class="error" role="alert">{error}</p>}
  </>}</Menu>
}

function ShareLink({ span, staleSince }: { span: Span, staleSince: () => number }): JSX.Element {
  const [end, setEnd] = useState<number | null>(null)
  const [copied, setCopied] = useState({ url: '', text: '' })
  const field = useRef<HTMLInputElement>(null)
  const p = new URLSearchParams(location.search)
  if (end !== null) putSpan(p, pausedAt(span, end))
  const url = `${location.origin}${base}dashboards?${p.toString()}`
  const copy = async (): Promise<void> => {
    field.current?.select()
    await navigator.clipboard.writeText(url) // unavailable without HTTPS
  }
  return <div class="edit share">
    <input ref={field} readOnly aria-label="Link to this dashboard" size={32} value={url} onFocus={e => e.currentTarget.select()} />
    {span.end === null && <Check label="Lock time range" value={end !== null} set={on => setEnd(on ? Math.floor(staleSince() || serverNow()) : null)} />}
    <button onClick={() => void copy().then(() => setCopied({ url, text: 'Copied' }), () => setCopied({ url, text: 'Press Ctrl-C to copy' }))}>{copied.url === url ? copied.text : 'Copy link'}</button>
  </div>
}

/** The link that leaves kiosk mode, as does Escape. The style sheet hides the controls while it is on the page. */
export function ExitKiosk({ to }: { to: string }): JSX.Element {
  useLayoutEffect(() => {
    const keys = (e: KeyboardEvent): void => {
      if (e.key === 'Escape' && !e.defaultPrevented) go(to)
    }
    addEventListener('keydown', keys)
    return () => removeEventListener('keydown', keys)
  }, [to])
  return <a class="kiosk" href={base + to}>Exit kiosk mode (Esc)</a>
}
