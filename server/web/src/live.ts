import { base } from './address'
import { Connection, diagnosisTimeout, openSocket } from './client/connection'
import { clock } from './clock'
import type { Server } from './server'

/** Returns the connection for the live queries of the UI, which authenticates with the session cookie. */
export function liveConnection(server: Server, changed: () => void): Connection {
  return new Connection({
    clock,
    changed,
    retriesDenied: false, // the session calls retry after the user has signed in
    open: () => Promise.resolve().then(() => openSocket(new URL(base, location.href), server.team)),
    diagnose: async () => {
      const { roles, team } = await server.who(AbortSignal.timeout(diagnosisTimeout))
      const hasTeam = server.team === '' || server.team === team
      return roles.includes('read') && hasTeam ? null : { cause: 'forbidden' }
    },
  })
}
