package engine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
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

// retained returns the time range that a policy keeps of at least one series. By age it moves in
// steps of an hour, since each step is a log entry.
func (db *DB) retained(p *retentionPolicy, now time.Time) span {
	kept := span{math.MinInt64, math.MaxInt64}
	if longest := p.longest(); longest > 0 {
		kept.minT = now.Add(-longest).Truncate(time.Hour).UnixMilli()
	}
	if p.bytes > 0 {
		kept.fit(db.retainedBlocks(), now.UnixMilli(), p.bytes)
	}
	return kept
}

// SizeCutoff returns the time, in milliseconds, before which a size limit would delete the samples of the
// shards that this node leads, or math.MinInt64 if its blocks fit.
func (r *Replicas) SizeCutoff(limit int64) int64 {
	return r.db.retained(newPolicy(noLimit, nil, limit), r.db.ages.Now(r.db.opts.Clock.Now())).minT
}

// predictSizeLimit returns the time range that a size limit would keep. Any node can become the leader of
// its shards, so the latest cutoff of all nodes counts. unknown names the nodes that did not report theirs.
func (db *DB) predictSizeLimit(ctx context.Context, limit int64, now time.Time) (kept span, unknown []string) {
	kept = db.retained(newPolicy(noLimit, nil, limit), now)
	if c := db.caps.peers; c != nil && limit > 0 {
		cutoffs := c.SizeCutoffs(ctx, limit)
		for _, name := range slices.Sorted(maps.Keys(cutoffs)) {
			if cutoffs[name] == nil {
				unknown = append(unknown, name)
			} else {
				kept.minT = max(kept.minT, *cutoffs[name])
			}
		}
	}
	return kept, unknown
}

// retainedBlocks returns this node's blocks, with the sizes that count against retention-bytes.
func (db *DB) retainedBlocks() (blocks []shard.BlockRef) {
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
	return blocks
}

// retainedBytes returns the total size of retainedBlocks.
func (db *DB) retainedBytes() (bytes int64) {
	for _, b := range db.retainedBlocks() {
		bytes += b.Bytes
	}
	return bytes
}

// retentionBytes returns the recorded size limit of this node's blocks, or 0 if there is none.
func (db *DB) retentionBytes() int64 { return max(0, db.policy().bytes) }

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
// there is none to propose. It also returns the time range that remains after the operation.
func (db *DB) retain(ctx context.Context, p *retentionPolicy, i int, kept span, now time.Time) ([]byte, span) {
	s := db.shards()[i]
	cut, longest := s.Stats().Cut, p.longest()
	remains := span{kept.minT, math.MaxInt64}
	log := db.opts.Logger.With("shard", i, "clock", now.UTC())
	// Lowering the cutoff deletes nothing, so it does not wait until the clock is trusted.
	lost := cut > db.ages.Latest().Add(cutMargin).UnixMilli() ||
		db.ages.Rewound() && longest > 0 && cut > kept.minT+slackOf(longest).Milliseconds()
	ahead := db.ages.Trusted() && slices.ContainsFunc(s.Blocks(), func(b shard.BlockRef) bool { return b.MaxT > kept.maxT })
	if lost || ahead {
		err := db.requireLevel(ctx, LevelLowerCut)
		switch {
		case err != nil && lost:
			log.Warn("the retention cutoff is later than the current time allows and cannot be lowered yet; samples before it are rejected as too old", "cut", utc(cut), "err", err)
		case err != nil:
			log.Warn("the blocks exceed retention-bytes, but samples far in the future cannot be deleted yet", "err", err)
		case lost:
			log.Warn("the retention cutoff is later than the current time allows; lowering it", "cut", utc(cut), "to", utc(kept.minT))
			return shard.AppendKeepOp(nil, kept.minT, math.MaxInt64), remains
		default:
			log.Warn("deleting samples far in the future because the blocks exceed retention-bytes", "from", utc(kept.maxT+1))
			return shard.AppendKeepOp(nil, max(cut, kept.minT), kept.maxT), kept
		}
	}
	if kept.minT > cut {
		return shard.AppendCutOp(nil, kept.minT), remains
	}
	return nil, remains
}

// lowerCutoffOp returns the operation that lets shard i accept writes within a retention that has become
// longer, or nil. The operation keeps expired samples hidden, even if they are still on disk.
func (db *DB) lowerCutoffOp(ctx context.Context, p *retentionPolicy, i int, kept span) []byte {
	// The margin and the latest time keep a leader whose clock is slow or distrusted from lowering the cutoff.
	cut := db.shards()[i].Stats().Cut
	if cut <= kept.minT || p.longest() > 0 && cut <= db.ages.Latest().Add(cutMargin-p.longest()).UnixMilli() {
		return nil
	}
	if p.fallback < 0 && db.retention.settings.Load().Retention >= 0 { // it may only be inferred, which must not raise the feature level
		return nil
	}
	if p.bytes > 0 && db.retainedBytes() > p.bytes-p.bytes/10 { // older samples would be the first to be deleted
		return nil
	}
	if err := db.requireLevel(ctx, LevelLowerCut); err != nil {
		db.opts.Logger.Warn("the retention cutoff cannot be lowered yet; samples before it are rejected as too old", "shard", i, "cut", utc(cut), "err", err)
		return nil
	}
	db.opts.Logger.Info("lowering the retention cutoff to accept older samples", "shard", i, "cut", utc(cut), "retention", formatKeep(p.longest()))
	return shard.AppendKeepOp(nil, kept.minT, math.MaxInt64)
}

// retentionOps returns the operations that apply the recorded policy to the shards that this node leads,
// and what they delete. The caller must hold db.proposing.
func (db *DB) retentionOps(ctx context.Context, now time.Time) (expire, downsample map[int][]byte, _ *deletions) {
	db.findUnmatchedRules(ctx, now)
	p, withheld, err := db.updatePolicy(ctx, now)
	if err != nil && ctx.Err() == nil && !errors.Is(err, model.ErrConflict) { // after a conflict, the next run uses the new record
		db.opts.Logger.Warn("failed to confirm the retention policy; no samples expire until this succeeds", "err", err)
	}
	if p == nil {
		p, withheld = newPolicy(noLimit, nil, noLimit), true
	}
	if withheld {
		p = newPolicy(noLimit, nil, p.bytes)
	}
	kept, deleted := db.retained(p, now), &deletions{db: db}
	var rules map[int][]byte
	if !withheld {
		rules = db.ruleOps(ctx, p, now, kept.minT)
	}
	expire, downsample = map[int][]byte{}, map[int][]byte{}
	for i, s := range db.shards() {
		if !db.committer.Leads(i) {
			continue
		}
		op, remains, applied := rules[i], span{kept.minT, math.MaxInt64}, p // a rule operation sets the cutoff too
		if op == nil {
			op, remains = db.retain(ctx, p, i, kept, now)
			applied = newPolicy(p.longest(), nil, p.bytes)
		}
		if op != nil {
			expire[i] = op
			deleted.addExpired(ctx, i, applied.hourly(now), remains)
		} else if !withheld {
			expire[i] = db.lowerCutoffOp(ctx, p, i, kept)
		}
		if db.writable() != nil {
			continue
		}
		if downsample[i] = db.downsampleOp(ctx, p, s, now); downsample[i] != nil {
			deleted.addDownsampled(ctx, i, s.RoundDownsampling(now, p.downsamplingAt(now), db.dedupLabel()))
		}
	}
	return expire, downsample, deleted
}

// utc is a time in milliseconds for the log.
func utc(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// upkeepTime returns the time on which maintenance operations are based, and records it.
func (db *DB) upkeepTime(ctx context.Context) (time.Time, error) {
	seen := db.opts.Clock.Now()
	reported := db.committer.Time(ctx, seen)
	at, waits, changed, record := db.ages.Observe(seen, reported)
	log := db.opts.Logger.With("clock", reported.UTC(), "retention_goes_by", at.UTC())
	// Either time may be the wrong one. The later one would expire the samples that are accepted from
	// here on, so it must not be trusted if it comes back.
	rewound := db.ages.Rewind(db.policy().with(*db.retention.settings.Load()).slack())
	switch {
	case rewound != nil:
		log.Warn("the clock was set back; retention uses the new time")
		record = rewound
	case changed && waits:
		log.Warn("the clock differs from the expected time; retention uses the earlier of the two until the clock has been stable for 24 hours")
	case changed:
		log.Info("retention uses the system clock again")
	}
	if record == nil || db.writable() != nil { // a full disk may skip the hourly record
		return at, nil
	}
	return at, db.meta.SetAge(record)
}

// RetentionBytes returns the limit on the size of a node's blocks, or 0 if there is none. Without a recorded
// limit, it returns this node's setting, which nodes with an older version may be enforcing.
func (r *Replicas) RetentionBytes() int64 {
	return cmp.Or(r.db.retentionBytes(), max(r.db.retention.settings.Load().Bytes, 0))
}
