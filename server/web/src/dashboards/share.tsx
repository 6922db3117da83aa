import { useLayoutEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, go } from '../address'
import { download } from '../download'
import { useVariant } from '../embedded'
import { errorMessage } from '../server'
import { useSession } from '../session'
import { ShareLink } from '../sharelink'
import { putSpan, type Span } from '../span'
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
    <ShareLink label="Link to this dashboard" span={span} staleSince={staleSince} addressWith={addressWith} />
    <button onClick={() => save('yaml', `${id}.yaml`)}>Export YAML</button>
    {!embedded && <button onClick={() => save('grafana', `${id}.json`)}>Export for Grafana</button>}
    {error !== '' && <p class="error" role="alert">{error}</p>}
  </>}</Menu>
}

/** Returns the address of the current dashboard, with another time range if one is given. */
function addressWith(span: Span | null): string {
  const p = new URLSearchParams(location.search)
  if (span) putSpan(p, span)
  return `dashboards?${p.toString()}`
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
