import { useEffect, useRef, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base } from './address'
import { errorMessage, ServerError } from './server'
import { useSession, type Session } from './session'

/** The sign-in form. It offers single sign-on if that is configured, and accepts a username and password, or a token. */
export function SignIn({ session }: { session: Session }): JSX.Element {
  const [error, fail] = useState('')
  const name = useRef<HTMLInputElement>(null)
  const secret = useRef<HTMLInputElement>(null)
  const sso = useRef<HTMLButtonElement>(null)
  useEffect(() => (sso.current ?? name.current)?.focus(), [])
  const openProvider = (): void => {
    const next = location.pathname.slice(base.length) + location.search + location.hash
    location.assign(`${base}api/v1/login?next=${encodeURIComponent(next)}`)
  }
  const submit = (e: Event): void => {
    e.preventDefault()
    if (!name.current || !secret.current) return
    // Read the fields directly, because a password manager may fill them without firing an event.
    const credentials = { name: name.current.value, secret: secret.current.value }
    session.server.signIn(credentials).then(who => session.admit(who), (x: unknown) => {
      const unauthorized = x instanceof ServerError && x.status === 401
      fail(!unauthorized ? `Sign-in failed: ${errorMessage(x)}` : credentials.name === '' ? 'Invalid token. To sign in with a password, also enter your username.' : 'Invalid username or password.')
      secret.current?.select()
    })
  }
  return <form class="signin" aria-label="Sign in" onSubmit={submit}>
    <p>{session.entered ? 'Your session has expired. Sign in again to continue.' : 'Sign in to Strandline.'}</p>
    {session.signOutError !== '' && <p class="warning" role="alert">Warning: {session.signOutError}</p>}
    {session.who?.sso && <p><button ref={sso} type="button" onClick={openProvider}>Sign in with single sign-on</button></p>}
    <div>
      <label>Username <input ref={name} name="username" autocomplete="username" autocapitalize="none" spellcheck={false} /></label>
      <label>Password <input ref={secret} name="password" type="password" autocomplete="current-password" required /></label>
      <button>Sign in</button>
    </div>
    {error !== '' && <p class="error" role="alert">{error}</p>}
    <p class="note">To sign in with a token, enter it as the password and leave the username empty.</p>
  </form>
}

/** Shows the current user and a sign-out button. */
export function SignedIn(): JSX.Element | null {
  const session = useSession()
  const { who } = session
  const [error, fail] = useState('')
  if (!who?.signedIn) return null
  const signOut = (): void => void session.signOut().catch((x: unknown) => fail(errorMessage(x)))
  return <span class="person">
    Signed in {who.name === '' ? 'with a token' : `as ${who.name}`} ({who.roles.at(-1)}). <button class="quiet" onClick={signOut}>Sign out</button>
    {error !== '' && <span class="error" role="alert">{error} </span>}
  </span>
}
