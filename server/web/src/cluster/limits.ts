/** The amount that counts against a limit, and its description. */
export interface LimitUsage { used: number, text: string }

const count = (n: number): string => n.toLocaleString('en')

/** Describes the usage of a limit, which is 0 if there is none. */
export const limitUsage = (used: number, limit: number): LimitUsage =>
  ({ used, text: `${count(used)} ${limit > 0 ? `of ${count(limit)}` : '(no limit)'}` })

/**
 * Describes the usage of max-series in a cluster. The limit applies to all shards, but a node counts only the series of its
 * own. The total is therefore estimated from the ratio that the node reports for its fullest shard.
 */
export function clusterSeriesUsage(local: number, ratio: number, limit: number): LimitUsage {
  if (limit <= 0) return { used: local, text: `${count(local)} on this node (no limit)` }
  if (local === 0) return { used: 0, text: `None on this node; the limit of the cluster is ${count(limit)}` }
  const used = Math.round(ratio * limit)
  return { used, text: `About ${count(used)} of ${count(limit)} in the cluster` }
}
