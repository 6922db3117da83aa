import type { Sample } from './losses'

/** A token, and the time at which any node last received it. */
export interface TokenUse {
  name: string
  /** Counts the tokens of a name from 1. It is 0 if the name has only one token. */
  position: number
  /** In seconds, or null if no use is known. */
  lastUsed: number | null
}

/** Merges the samples of strandline_token_last_used_timestamp_seconds from several nodes, and sorts the tokens by name. */
export function tokenUses(samples: Sample[]): TokenUse[] {
  const byName = new Map<string, Map<number, number>>()
  for (const { labels, value } of samples) {
    const name = labels.name ?? ''
    const position = Number(labels.position)
    const times = byName.get(name) ?? new Map<number, number>()
    times.set(position, Math.max(value, times.get(position) ?? 0))
    byName.set(name, times)
  }

  const uses: TokenUse[] = []
  for (const [name, times] of byName) {
    for (const [position, time] of times) {
      uses.push({ name, position: times.size > 1 ? position : 0, lastUsed: time > 0 ? time : null })
    }
  }
  return uses.sort((a, b) => a.name.localeCompare(b.name) || a.position - b.position)
}
