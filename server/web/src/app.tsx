import { Fragment, type ComponentChildren, type ComponentType, type JSX } from 'preact'
import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import { follow, go, useAddress } from './address'
import { alertPageOf } from './alerts/alertlink'
import { serverNow } from './clock'
import { DemoNotice } from './demonotice'
import { Explore } from './explore'
import { Find, Finding } from './find'
import { useLazy } from './lazy'
import { Page } from './page'
import { placeOf, type PlaceName } from './places'
import { preferences } from './preferences'
import { useQueryShortcut } from './queryshortcut'
import { Changed } from './bar'
import { SessionOf, useSession, type Session } from './session'
import { ReportStale, StaleSince, useStaleValues } from './stale'
import { withOwnTimes } from './timelink'

type Loader = () => Promise<ComponentType>

/** Loads the views on first use, in one script: see vite.config.ts. Explore has no loader because it is part of the main bundle. */
const loaders: Record<PlaceName, Loader | null> = {
  Overview: async () => (await import('./overview/overview')).Overview,
  Explore: null,
  Metrics: async () => (await import('./browse/browse')).Browse,
  Dashboards: async () => (await import('./dashboards/dashboards')).Dashboards,
  Alerts: async () => (await import('./alerts/alerts')).Alerts,
  Targets: async () => (await import('./targets/targets')).Targets,
  Cluster: async () => (await import('./cluster/cluster')).Cluster,
  Manual: async () => (await import('./reader')).Reader,
}

/** The root component. It renders the view that the URL selects. */
export function App({ session }: { session: Session }): JSX.Element {
  const [shown, show] = useState(preferences)
  const [finding, find] = useState(false)
  const url = useAddress()
  useEffect(() => {
    document.addEventListener('click', follow)
    return () => document.removeEventListener('click', follow)
  }, [])
  const name = placeOf(url)?.name ?? 'Explore'
  useQueryShortcut(name)
  const { loaded, failed } = useLazy(loaders[name]) // outside SignInGate, so that it loads concurrently with the session
  const View = name === 'Explore' ? Explore : loaded
  return <SessionOf value={session}>
    <Changed value={show}><StaleValues><Finding value={() => find(true)}><SignInGate>
      <DemoNotice />
      {View ? <View key={JSON.stringify(shown)} />
      : <Page>{failed && <p class="error" role="alert">Failed to load this view. The server may be unreachable or may have been upgraded. Reload the page.</p>}</Page>}
      <Find open={finding} show={find} />
    </SignInGate></Finding></StaleValues></Changed>
  </SessionOf>
}

/** Passes the times of stale values from the components that poll them to the navigation bar. */
function StaleValues({ children }: { children: ComponentChildren }): JSX.Element {
  const { since, report } = useStaleValues()
  return <ReportStale value={report}><StaleSince value={since}>{children}</StaleSince></ReportStale>
}

/** Renders the views only during a session, so that nobody else sees them. Their unsaved work is in drafts, which outlast them. */
function SignInGate({ children }: { children: ComponentChildren }): JSX.Element | null {
  const session = useSession()
  const url = useAddress()
  const now = Math.floor(serverNow()) // the server's clock is known once the session has been entered
  const target = session.entered ? alertPageOf(url, now) ?? withOwnTimes(url, placeOf(url)?.name === 'Explore', now) : null
  useLayoutEffect(() => {
    if (target !== null) go(target, 'replace')
  }, [target])
  if (session.entered && target === null) return <Fragment key={JSON.stringify([session.who !== null, session.team, session.scope])}>{children}</Fragment>
  return session.denied ? <Page>{null}</Page> : null
}
