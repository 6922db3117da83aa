import type { JSX } from 'preact'
import { base } from '../address'
import { plural, short } from '../format'
import { manualLink } from '../manual'
import type { Split } from './status'

/** Shows the progress of a shard split, and of the compaction that follows it. */
export function SplitProgress({ split: { shards, from, target, next, sharedBytes } }: { split: Split }): JSX.Element | null {
  const splitting = target > shards
  if (!splitting && sharedBytes === 0) return null
  return <section aria-label="Shard split">
    <h2>Shard split <i>{splitting ? `from ${from} to ${target} shards: ${shards - from} of ${target - from} done` : `complete: ${plural(shards, 'shard')}`}</i></h2>
    {splitting && <p class="note"><progress aria-label="Split progress" value={shards - from} max={target - from} /> Splitting shard {next}.</p>}
    {sharedBytes > 0 && <p class="note">Compaction is separating {short(sharedBytes, 'bytes')} of blocks that are still shared between shards. No action is needed.</p>}
  </section>
}

/** Recommends a split to a cluster that has too few shards for its nodes. */
export function SplitAdvice({ shards, recommended }: { shards: number, recommended: number }): JSX.Element {
  return <section aria-label="Shard split is due">
    <h2>Shard split is due <i>{plural(shards, 'shard')}, {recommended} recommended</i></h2>
    <p class="note">
      The cluster has too few shards to balance its nodes. Run <code>strandline cluster split</code>, and
      then <code>strandline cluster rebalance</code>. <a href={base + manualLink('cluster', 'splitting-shards')}>Learn more</a>
    </p>
  </section>
}
