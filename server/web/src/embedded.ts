import { usePolled } from './polled'
import { useSession } from './session'

/** What the server can do. All fields are false until that is known. */
export interface Variant {
  full: boolean // the binary or package app
  embedded: boolean // package embedded, which has no cluster, scraping, Alertmanagers, administration or manual
  callsProgram: boolean // alerts are passed to a function of the program
  demo: boolean // `strandline demo`, whose data is generated
}

/** Finds out whether the server is part of another program. Such a server has no users with a scope. */
export function useVariant(): Variant {
  const { scoped } = useSession()
  const { data, error } = usePolled<Record<string, string>>(scoped ? '' : 'status/flags', {}, 0)
  const embedded = data?.embedded === 'true'
  const known = scoped || data !== null || error !== ''
  return { full: known && !embedded, embedded, callsProgram: data?.['on-alert'] === 'true', demo: data?.demo === 'true' }
}
