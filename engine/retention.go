package engine

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/pair"
)

const (
	// farAhead is how far ahead of the clock samples lie that never seem to grow old, as those
	// stamped in microseconds. What is nearer is soon of the present.
	farAhead = 24 * time.Hour
	// crumbs is the part of RetentionBytes that samples far ahead may take before they go.
	crumbs = 100
	// cutMargin is how far ahead of the clock a retention cut may lie: that of earlier versions
	// was the end of a bucket, and clocks differ.
	cutMargin = 3 * pair.Bucket * time.Millisecond
)

// span is the time that is kept, in milliseconds, inclusive.
type span struct{ minT, maxT int64 }

// retained returns what is to be kept at a time. By age it moves in steps of an hour, since
// each step is a log entry.
func (db *DB) retained(now time.Time) span {
	kept := span{math.MinInt64, math.MaxInt64}
	if longest := db.policy.Load().longest(); longest > 0 && db.withheld.Load() == nil {
		kept.minT = now.Add(-longest).Truncate(time.Hour).UnixMilli()
	}
	if db.opts.RetentionBytes > 0 {
		var blocks []shard.BlockRef
		for _, s := range db.shards() {
			m := s.Manifest()
			for _, b := range s.BlocksOnDisk() {
				if b.Object != nil { // otherwise, years of tiered blocks would be deleted to free their indexes
					b.Bytes += b.Object.Size
				}
				b.Bytes >>= m.PendingSplits(b.Name) // a shared block must count only once in total
				blocks = append(blocks, b)
			}
		}
		kept.fit(blocks, now.UnixMilli(), db.opts.RetentionBytes)
	}
	return kept
}

// fit narrows what is kept until the blocks have no more than limit bytes. Samples far ahead of
// the clock make room first, the farthest before the others, since no age would ever remove them.
// Then go the oldest: whole blocks that lie before the clock, as a cut behind it would refuse
// what is written now.
func (k *span) fit(blocks []shard.BlockRef, now, limit int64) {
	far := now + farAhead.Milliseconds()
	var total, ahead int64
	for _, b := range blocks {
		if total += b.Bytes; b.MinT > far {
			ahead += b.Bytes
		}
	}
	slices.SortFunc(blocks, func(a, b shard.BlockRef) int { return cmp.Compare(b.MinT, a.MinT) })
	for _, b := range blocks {
		if total <= limit || b.MinT <= far {
			break
		}
		if total -= b.Bytes; ahead > limit/crumbs {
			k.maxT = pair.Floor(b.MinT) - 1
		}
	}
	slices.SortFunc(blocks, func(a, b shard.BlockRef) int { return cmp.Compare(a.MaxT, b.MaxT) })
	for _, b := range blocks {
		// Whole buckets go, as deduplication needs: see shard.Dedup.
		end := pair.Floor(b.MaxT) + pair.Bucket
		if total <= limit || end > now {
			break
		}
		k.minT, total = max(k.minT, end), total-b.Bytes
	}
}

// retain returns the operation by which a shard comes to hold no more than what is kept; nil if
// there is none to propose.
func (db *DB) retain(ctx context.Context, i int, kept span, now time.Time) []byte {
	s := db.shards()[i]
	cut, longest := s.Stats().Cut, db.policy.Load().longest()
	log := db.opts.Logger.With("shard", i, "clock", now.UTC())
	// Lowering the cutoff deletes nothing, so it does not wait until the clock is trusted.
	lost := cut > db.ages.latest().Add(cutMargin).UnixMilli() ||
		db.ages.rewound() && longest > 0 && cut > kept.minT+slackOf(longest).Milliseconds()
	ahead := db.ages.trusted() && slices.ContainsFunc(s.Blocks(), func(b shard.BlockRef) bool { return b.MaxT > kept.maxT })
	if lost || ahead {
		err := db.requireLevel(ctx, LevelLowerCut)
		switch {
		case err != nil && lost:
			log.Warn("the retention cutoff is later than the current time allows and cannot be lowered yet; samples before it are rejected as too old", "cut", utc(cut), "err", err)
		case err != nil:
			log.Warn("the blocks exceed retention-bytes, but samples far in the future cannot be deleted yet", "err", err)
		case lost:
			log.Warn("the retention cutoff is later than the current time allows; lowering it", "cut", utc(cut), "to", utc(kept.minT))
			return shard.AppendKeepOp(nil, kept.minT, math.MaxInt64)
		default:
			log.Warn("deleting samples far in the future because the blocks exceed retention-bytes", "from", utc(kept.maxT+1))
			return shard.AppendKeepOp(nil, max(cut, kept.minT), kept.maxT)
		}
	}
	if kept.minT > cut {
		return shard.AppendCutOp(nil, kept.minT)
	}
	return nil
}

// upkeepAtStart runs upkeep immediately if the cutoff is ahead of the clock or the retention rules have
// changed, because senders discard samples that are rejected as too old. In a cluster, the leaders'
// regular upkeep does this.
func (db *DB) upkeepAtStart(ctx context.Context) {
	switch st, now := db.Stats(), db.opts.Clock.Now(); {
	case db.opts.Replicate != nil || !st.RulesPending && st.Cut <= now.Add(cutMargin).UnixMilli():
	case st.Objects.Blocks > 0 && st.Withheld != nil: // counting the affected samples can read the object store
		db.wg.Go(func() { db.tryUpkeep(ctx) })
	default:
		db.tryUpkeep(ctx)
	}
}

// utc is a time in milliseconds for the log.
func utc(ms int64) time.Time { return time.UnixMilli(ms).UTC() }
