import { useContext, useLayoutEffect } from 'preact/hooks'
import type { JSX } from 'preact'
import { ActionButton, ActionStatus, useAction } from '../action'
import { base, go } from '../address'
import { download } from '../download'
import { useVariant } from '../embedded'
import { useSession } from '../session'
import { ShareLink } from '../sharelink'
import { putSpan, type Span } from '../span'
import { Menu } from './menu'
import { pathOf } from './owner'
import { putSelection, SelectionOf } from './selection'

/** Offers a link to the current view of a dashboard, and the dashboard as a file. staleSince returns 0 while the data is current. */
export function Share({ id, team, span, staleSince }: { id: string, team: string, span: Span, staleSince: () => number }): JSX.Element {
  const { server } = useSession()
  const { embedded } = useVariant()
  const selection = useContext(SelectionOf)
  const action = useAction()
  const exportAs = (format: string, name: string) => async (): Promise<void> => download(name, await server.file(pathOf(id, team, { format })))

  // The link omits no default, because the recipient could have another one.
  const addressWith = (fixed: Span | null): string => {
    const p = new URLSearchParams(location.search)
    putSpan(p, fixed ?? span)
    putSelection(p, selection)
    return `dashboards?${p.toString()}`
  }

  return <Menu stays text="Share">{() => <>
    <ShareLink label="Link to this dashboard" span={span} staleSince={staleSince} addressWith={addressWith} />
    <ActionButton action={action} work={exportAs('yaml', `${id}.yaml`)}>Export YAML</ActionButton>
    {!embedded && <ActionButton action={action} work={exportAs('grafana', `${id}.json`)}>Export for Grafana</ActionButton>}
    <ActionStatus of={action} />
  </>}</Menu>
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
