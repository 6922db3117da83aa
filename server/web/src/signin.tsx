import { useEffect, useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import { ActionButton, ActionError, ActionStatus, submitTo, useAction } from './action'
import { base } from './address'
import { errorMessage, ServerError } from './server'
import { useSession, type Session } from './session'

/** The sign-in form. It offers single sign-on if that is configured, and accepts a username and password, or a token. */
export function SignIn({ session }: { session: Session }): JSX.Element {
  const action = useAction()
  const name = useRef<HTMLInputElement>(null)
  const secret = useRef<HTMLInputElement>(null)
  const sso = useRef<HTMLButtonElement>(null)
  useEffect(() => (sso.current ?? name.current)?.focus(), [])
  const openProvider = (): void => {
    const next = location.pathname.slice(base.length) + location.search + location.hash
    location.assign(`${base}api/v1/login?next=${encodeURIComponent(next)}`)
  }
  const signIn = async (): Promise<void> => {
    // Read the fields directly, because a password manager may fill them without firing an event.
    const credentials = { name: name.current?.value ?? '', secret: secret.current?.value ?? '' }
    try {
      session.admit(await session.server.signIn(credentials))
    } catch (e) {
      secret.current?.select()
      if (!(e instanceof ServerError) || e.status !== 401) throw new ActionError(`Sign-in failed: ${errorMessage(e)}`)
      throw new ActionError(credentials.name === '' ? 'Invalid token. To sign in with a password, also enter your username.' : 'Invalid username or password.')
    }
  }
  return <form class="signin" aria-label="Sign in" onSubmit={submitTo(action, signIn)}>
    <p>{session.expired ? 'Your session has expired. Sign in again to continue where you left off.' : 'Sign in to Strandline.'}</p>
    {session.signOutError !== '' && <p class="warning" role="alert">Warning: {session.signOutError}</p>}
    {session.who?.sso && <p><button ref={sso} type="button" onClick={openProvider}>Sign in with single sign-on</button></p>}
    <div>
      <label>Username <input ref={name} name="username" autocomplete="username" autocapitalize="none" spellcheck={false} /></label>
      <label>Password <input ref={secret} name="password" type="password" autocomplete="current-password" required /></label>
      <ActionButton action={action}>Sign in</ActionButton>
    </div>
    <ActionStatus of={action} />
    <p class="note">To sign in with a token, enter it as the password and leave the username empty.</p>
  </form>
}

/** Shows the current user and a sign-out button. */
export function SignedIn(): JSX.Element | null {
  const session = useSession()
  const { who } = session
  const action = useAction()
  if (!who?.signedIn) return null

  // A tab cannot see the drafts of the others, so it always asks.
  const question = 'Sign out in all tabs? Any unsaved changes are discarded.'
  return <span class="person">
    Signed in {who.name === '' ? 'with a token' : `as ${who.name}`} ({who.roles.at(-1)}).{' '}
    <ActionButton action={action} work={() => session.signOut()} confirm={question} class="quiet">Sign out</ActionButton>
    {action.error !== '' && <span class="error" role="alert">{action.error} </span>}
  </span>
}
