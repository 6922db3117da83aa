import type { Labels } from '../result'
import { isSameJSON } from '../samejson'
import { hasStatus, type Server } from '../server'
import { ownerParams, type Owner, type Webhook } from './stored'

export interface Definition { target: number, window?: string, good?: string, total?: string, error_ratio?: string, labels?: Labels, webhook?: Webhook }

/** The response of /api/v1/slo/{name}. */
export interface StoredSLO {
  name: string
  tenant?: string
  version: string // "0" if it must not exist yet
  definition: Definition
}

/** Someone else's change to an SLO. theirs is null if they have deleted it. */
export interface SLOConflict { theirs: StoredSLO | null }

/** Selects an SLO. Without an owner, it is one of the user's own team. */
export interface SLOName { name: string, owner: Owner | null }

const pathOf = ({ name, owner }: SLOName, more: Record<string, string> = {}): string =>
  `slo/${encodeURIComponent(name)}?${new URLSearchParams({ ...owner && ownerParams(owner), ...more }).toString()}`

/** Returns the stored SLO, or null if it does not exist. */
export async function readSLO(server: Server, slo: SLOName, signal?: AbortSignal): Promise<StoredSLO | null> {
  try {
    return await server.ask(pathOf(slo), {}, signal) as StoredSLO
  } catch (e) {
    if (hasStatus(e, 404)) return null
    throw e
  }
}

/** Saves an SLO, or deletes it if there is no definition, unless it no longer has the expected version. */
export async function changeSLO(server: Server, slo: SLOName, version: string, definition?: Definition): Promise<StoredSLO | SLOConflict> {
  try {
    return await server.change(definition ? 'PUT' : 'DELETE', pathOf(slo, { version }), definition) as StoredSLO
  } catch (e) {
    if (slo.owner === null || !hasStatus(e, 404, 409)) throw e

    // A name that another SLO has taken gives the same status as a conflict.
    const theirs = await readSLO(server, slo)
    if ((theirs?.version ?? '0') === version) throw e

    // An earlier attempt can have succeeded although its response was lost.
    return theirs && isSameJSON(theirs.definition, definition) ? theirs : { theirs }
  }
}
