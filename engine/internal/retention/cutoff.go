package retention

import (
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

// cutoffMargin is how far a retention cutoff may be ahead of the clock. Earlier versions used the end
// of a bucket, and clocks differ.
const cutoffMargin = 3 * pair.Bucket * time.Millisecond

// span is a time range in milliseconds, inclusive.
type span struct{ minT, maxT int64 }

// retained returns the time range that a policy keeps of at least one series, and passes the size limit to the
// shards. The cutoff by age moves in steps of an hour, because each step is a log entry.
func (m *Manager) retained(ctx context.Context, p *Policy, now time.Time) span {
	plan := planSize(m.blocksToEnforceOn(p.bytes, now), now.UnixMilli(), p.bytes)
	awaited := slices.Concat(plan.halve, plan.merge)
	m.awaited.Store(&awaited)
	for i, s := range m.env.Shards.All() {
		limit := shard.SizeLimit{Retention: plan.retention}
		for _, b := range plan.halve {
			if b.shard == i {
				limit.Halve = append(limit.Halve, b.Name)
			}
		}
		s.SetSizeLimit(limit)
	}
	kept := plan.kept
	kept.minT = m.agreeOnSizeCutoff(ctx, p.bytes, kept.minT)
	if longest := p.Longest(); longest > 0 {
		kept.minT = max(kept.minT, now.Add(-longest).Truncate(time.Hour).UnixMilli())
	}
	return kept
}

// blocksToEnforceOn returns retainedBlocks, and marks the unmerged ones. It returns nil without a size limit.
func (m *Manager) blocksToEnforceOn(limit int64, now time.Time) []sizedBlock {
	if limit <= 0 {
		return nil
	}
	blocks := m.retainedBlocks()
	// A block that a concurrent compaction replaces between these two calls is not settled either.
	var settled []map[string]bool
	for _, s := range m.env.Shards.All() {
		settled = append(settled, s.SettledBlocks(now))
	}
	for i, b := range blocks {
		blocks[i].unmerged = !settled[b.shard][b.Name]
	}
	return blocks
}

// SizeLimitUnblocked reports whether a block for which the last call of Ops postponed a deletion has been replaced.
// It returns true at most once per call of Ops.
func (m *Manager) SizeLimitUnblocked() bool {
	awaited := m.awaited.Swap(nil)
	return awaited != nil && slices.ContainsFunc(*awaited, func(b sizedBlock) bool {
		live := m.env.Shards.All()[b.shard].Manifest().Blocks
		return !slices.ContainsFunc(live, func(ref shard.BlockRef) bool { return ref.Name == b.Name })
	})
}

// predictSizeLimit estimates the time range that a size limit would keep. Any node can become the leader of
// its shards, so the latest cutoff of all nodes counts. unknown names the nodes that did not report theirs.
func (m *Manager) predictSizeLimit(ctx context.Context, limit int64, now time.Time) (kept span, unknown []string) {
	kept = planSize(m.retainedBlocks(), now.UnixMilli(), limit).eventual
	if limit > 0 {
		cutoffs := m.env.Peers().SizeCutoffs(ctx, limit)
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
func (m *Manager) retainedBlocks() (blocks []sizedBlock) {
	for i, s := range m.env.Shards.All() {
		manifest := s.Manifest()
		obstacles := s.HalvingObstacles()
		for _, b := range s.BlocksWithoutDuplicates() {
			if b.Object != nil { // otherwise, years of tiered blocks would be deleted to free their indexes
				b.Bytes += b.Object.Size
			}
			b.Bytes >>= manifest.PendingSplits(b.Name) // a shared block must count only once in total
			blocks = append(blocks, sizedBlock{BlockRef: b, shard: i, obstacle: obstacles[b.Name]})
		}
	}
	return blocks
}

// RetainedBytes returns the total size of retainedBlocks.
func (m *Manager) RetainedBytes() int64 { return totalBytes(m.retainedBlocks()) }

// retain returns the operation that reduces a shard to the kept range, or nil if none is due. It also returns
// the range that remains after the operation.
func (m *Manager) retain(p *Policy, i int, kept span, now time.Time) ([]byte, span) {
	s := m.env.Shards.All()[i]
	cut, longest := s.Stats().Cut, p.Longest()
	remains := span{kept.minT, math.MaxInt64}
	log := m.env.Logger.With("shard", i, "clock", now.UTC())
	// Lowering the cutoff deletes nothing, so it does not wait until the clock is trusted.
	lost := cut > m.env.Ages.Latest().Add(cutoffMargin).UnixMilli() ||
		m.env.Ages.Rewound() && longest > 0 && cut > kept.minT+slackOf(longest).Milliseconds()
	ahead := m.env.Ages.Trusted() && slices.ContainsFunc(s.Blocks(), func(b shard.BlockRef) bool { return b.MaxT > kept.maxT })
	if lost {
		log.Warn("the retention cutoff is later than the current time allows; lowering it", "cut", utc(cut), "to", utc(kept.minT))
		return shard.AppendKeepOp(nil, kept.minT, math.MaxInt64), remains
	}
	if ahead {
		log.Warn("deleting samples far in the future because the blocks exceed retention-bytes", "from", utc(kept.maxT+1))
		return shard.AppendKeepOp(nil, max(cut, kept.minT), kept.maxT), kept
	}
	if kept.minT > cut {
		return shard.AppendCutOp(nil, kept.minT), remains
	}
	return nil, remains
}

// lowerCutoffOp returns the operation that lets shard i accept writes within a retention that has become
// longer, or nil. The operation keeps expired samples hidden, even if they are still on disk.
func (m *Manager) lowerCutoffOp(p *Policy, i int, kept span) []byte {
	// The margin and the latest time keep a leader whose clock is slow or distrusted from lowering the cutoff.
	cut := m.env.Shards.All()[i].Stats().Cut
	if cut <= kept.minT || p.Longest() > 0 && cut <= m.env.Ages.Latest().Add(cutoffMargin-p.Longest()).UnixMilli() {
		return nil
	}
	if p.fallback < 0 && m.Settings().Retention >= 0 { // it may only be inferred
		return nil
	}
	if m.nearLimit(p.bytes) { // older samples would be the first to be deleted
		return nil
	}
	m.env.Logger.Info("lowering the retention cutoff to accept older samples", "shard", i, "cut", utc(cut), "retention", formatKeep(p.Longest()))
	return shard.AppendKeepOp(nil, kept.minT, math.MaxInt64)
}

// Ops returns the operations that apply the recorded policy to the shards that this node leads,
// and what they delete.
func (m *Manager) Ops(ctx context.Context, now time.Time) (expire, downsample map[int][]byte, _ *Deletions) {
	p, withheld, err := m.updatePolicy(ctx, now)
	if err != nil {
		m.warnUnlessConflict(ctx, "failed to confirm the retention policy; no samples expire until this succeeds", err)
	}
	if p == nil {
		p, withheld = newPolicy(noLimit, nil, noLimit), true
	}
	if withheld {
		p = newPolicy(noLimit, nil, p.bytes)
	}
	limit := m.enforcedLimit(p.bytes)
	if p.bytes > 0 && limit <= 0 {
		m.withdrawSizeCutoff(ctx)
	}
	kept := m.retained(ctx, p.with(Settings{Bytes: limit}), now)
	deleted := &Deletions{m: m}
	var rules map[int][]byte
	if !withheld {
		rules = m.ruleOps(ctx, p, now, kept.minT)
	}
	expire = map[int][]byte{}
	if m.writable() {
		downsample = m.downsampleOps(p, now)
	}
	for i, s := range m.env.Shards.All() {
		if !m.env.Leads(i) {
			continue
		}
		op, remains, applied := rules[i], span{kept.minT, math.MaxInt64}, p // a rule operation sets the cutoff too
		if op == nil {
			op, remains = m.retain(p, i, kept, now)
			applied = newPolicy(p.Longest(), nil, p.bytes)
		}
		if op != nil {
			expire[i] = op
			deleted.addExpired(ctx, i, applied.hourly(now), remains)
		} else if !withheld {
			expire[i] = m.lowerCutoffOp(p, i, kept)
		}
		if downsample[i] != nil {
			deleted.addDownsampled(ctx, i, s.RoundDownsampling(now, p.DownsamplingAt(now), m.env.Shards.DedupLabel()))
		}
	}
	return expire, downsample, deleted
}

// warnUnlessConflict logs the failure to change a record. After a conflict, the next run uses the new record.
func (m *Manager) warnUnlessConflict(ctx context.Context, message string, err error) {
	if ctx.Err() == nil && !errors.Is(err, model.ErrConflict) {
		m.env.Logger.Warn(message, "err", err)
	}
}

// utc converts a time in milliseconds for the server log.
func utc(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// Now returns the time on which maintenance operations are based, and records it.
func (m *Manager) Now(ctx context.Context) (time.Time, error) {
	seen := m.env.Clock.Now()
	reported := m.env.Time(ctx, seen)
	at, waits, changed, record := m.env.Ages.Observe(seen, reported)
	log := m.env.Logger.With("clock", reported.UTC(), "retention_goes_by", at.UTC())
	// Either time may be the wrong one. The later one would expire the samples that are accepted from
	// here on, so it must not be trusted if it comes back.
	rewound := m.env.Ages.Rewind(m.Policy().with(m.Settings()).slack())
	switch {
	case rewound != nil:
		log.Warn("the clock was set back; retention uses the new time")
		record = rewound
	case changed && m.env.Ages.AwaitsConfirmation():
		log.Warn("the clock differs from the expected time; because this program runs only briefly, retention uses a clock reading once a start at least 22 hours later has confirmed it")
	case changed && waits:
		log.Warn("the clock differs from the expected time; retention uses the earlier of the two until the clock has been stable for 24 hours")
	case changed:
		log.Info("retention uses the system clock again")
	}
	if record == nil || !m.writable() { // a full disk may skip the hourly record
		return at, nil
	}
	return at, m.env.Records.SetAge(record)
}
