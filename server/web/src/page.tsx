import type { ComponentChildren, JSX } from 'preact'
import { base, useAddress } from './address'
import { Bar } from './bar'
import { serverNow } from './clock'
import { plural, zone } from './format'
import { manualLink } from './manual'
import { useSession } from './session'
import type { Span } from './span'
import { SignedIn, SignIn } from './signin'
import { linkedSpan } from './timelink'

interface Props {
  span?: Span // of a view that has one
  newest?: number // time of the newest data that is shown
  go?: (s: Span) => void
  children: ComponentChildren
}

/** The layout of every view: navigation bar, sign-in form if required, content and footer. */
export function Page({ span, newest = 0, go, children }: Props): JSX.Element {
  const session = useSession()
  const linked = linkedSpan(useAddress().searchParams, serverNow())
  return <>
    <Bar {...span && go ? { time: { span, newest, go } } : {}} />
    <main>
      {session.denied && <SignIn session={session} />}
      {session.polled > 0 && <p class="note">{plural(session.polled, 'query exceeds', 'queries exceed')} the live query limits and {session.polled === 1 ? 'is' : 'are'} polled every few seconds instead. To raise the limits, increase <code>live-max-subscriptions</code> and <code>live-max-series</code> in the <a href={base + manualLink('configuration')}>configuration</a>.</p>}
      {span && typeof linked === 'string' && <p class="error" role="alert">The time range of the link is ignored. {linked}</p>}
      {children}
    </main>
    <footer><SignedIn />{session.team !== '' && `Team: ${session.teamName(session.team)}. `}{session.scoped && <>You see only series that match <code>{session.scope}</code>. </>}Time zone: {zone()}. <a href={`${base}manual`}>Manual</a> · <a href={`${base}licences.txt`}>Licenses</a></footer>
  </>
}
