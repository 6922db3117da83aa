package engine

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// downsampling returns a cutoff for each rule, which oldest computes from its DownsampleAfter. It
// returns nil if no rule downsamples.
func (p *retentionPolicy) downsampling(oldest func(after time.Duration) time.Time) (cs shard.Cutoffs) {
	last := -1
	for i, r := range p.rules {
		c := shard.Cutoff{Match: r.Matchers, T: math.MinInt64}
		if r.DownsampleAfter > 0 {
			c.T, last = oldest(r.DownsampleAfter).UnixMilli(), i
		}
		cs = append(cs, c)
	}
	return cs[:last+1]
}

// downsamplingAt returns the cutoffs at a time, before a shard rounds them.
func (p *retentionPolicy) downsamplingAt(now time.Time) shard.Cutoffs {
	return p.downsampling(func(after time.Duration) time.Time { return now.Add(-after) })
}

// DownsampledBefore returns the time in milliseconds before which data may be downsampled, or
// math.MinInt64. A node whose replicas have no such data returns an upper bound.
func (db *DB) DownsampledBefore() int64 {
	t := int64(math.MinInt64)
	for _, s := range db.shards() {
		t = max(t, s.DownsampledBefore())
	}
	if t > math.MinInt64 {
		return t
	}
	hasBlocks := func(s *shard.Shard) bool { return len(s.Blocks()) > 0 }
	if level := db.level.Load(); db.caps.local == nil && (level >= LevelSummaries || level >= LevelRules && !slices.ContainsFunc(db.shards(), hasBlocks)) {
		return db.opts.Clock.Now().UnixMilli() // other nodes may have imported any time range, or applied earlier rules
	}
	return db.policy().downsamplingAt(db.opts.Clock.Now()).Latest()
}

// downsampleOp returns the downsampling that is due in a shard, or nil.
func (db *DB) downsampleOp(ctx context.Context, p *retentionPolicy, s *shard.Shard, now time.Time) []byte {
	op := s.DueDownsampling(now, p.downsamplingAt(now), db.dedupLabel())
	if op == nil || db.requireLevel(ctx, LevelRules) != nil { // ruleOps logs the error
		return nil
	}
	if db.level.Load() >= LevelSummaries && db.KeepLateSamples(ctx) == nil {
		shard.SetKeepLate(op)
	}
	return op
}

// KeepLateSamples raises the feature level to LevelSummaries. Below it, a downsampling removes the
// warning about late samples that have replaced all estimates of a half hour.
func (db *DB) KeepLateSamples(ctx context.Context) error { return db.requireLevel(ctx, LevelSummaries) }

// overdueDownsampling returns the cutoffs that normal aging would have reached in a shard: one block
// window before those that were due a short while ago.
func (db *DB) overdueDownsampling(p *retentionPolicy, s *shard.Shard, now time.Time) shard.Cutoffs {
	cs := p.downsampling(func(after time.Duration) time.Time { return now.Add(-after - slackOf(after)) })
	cs = s.RoundDownsampling(now, cs, db.dedupLabel())
	for i := range cs {
		cs[i].T = max(cs[i].T, math.MinInt64+1) - 1
	}
	return s.RoundDownsampling(now, cs, db.dedupLabel())
}

// mayDownsampleAbruptly reports whether countAbruptDownsampling may find samples. It reads no series.
func (db *DB) mayDownsampleAbruptly(from, to *retentionPolicy, s *shard.Shard, now time.Time) bool {
	target := to.downsamplingAt(now)
	if len(target) == 0 || oldestSample(s) >= target.Latest() {
		return false
	}
	overdue := db.overdueDownsampling(to, s, now)
	return !s.DownsamplingRules().Covers(overdue) || !from.downsamplingAt(now).Covers(overdue)
}

// countAbruptDownsampling counts the samples of a shard that a policy downsamples, in the series that the
// previous policy or the shard's last downsampling left further behind than normal aging does. They
// require a grace period. Samples before the retention cutoffs are not counted.
func (db *DB) countAbruptDownsampling(ctx context.Context, from, to *retentionPolicy, i int, now time.Time, retention shard.Cutoffs) (n int64, err error) {
	s := db.shards()[i]
	if !db.mayDownsampleAbruptly(from, to, s, now) {
		return 0, nil
	}
	applied, previous, overdue := s.DownsamplingRules(), from.downsamplingAt(now), db.overdueDownsampling(to, s, now)
	target := s.RoundDownsampling(now, to.downsamplingAt(now), db.dedupLabel())
	for rule := range target {
		abrupt := func(x model.Series) bool {
			key := model.AppendKey(nil, x.Labels())
			return min(applied.Of(key), previous.Of(key)) < overdue[rule].T
		}
		samples, err := countRaw(ctx, db.shardReader(i), target, rule, retention[rule].T, abrupt)
		if n += samples; err != nil {
			return n, err
		}
	}
	return n, nil
}

// countRaw counts the float samples from minT to the cutoff of rule i that are not downsampled yet.
// include selects series, and may be nil.
func countRaw(ctx context.Context, r model.Reader, cs shard.Cutoffs, i int, minT int64, include func(model.Series) bool) (samples int64, err error) {
	if minT = max(minT, -maxTime); cs[i].T <= minT {
		return 0, nil
	}
	var c model.Columns
	err = eachSeriesOfRule(ctx, r, cs, i, span{-maxTime, cs[i].T - 1}, func(s model.Series) error {
		if include != nil && !include(s) {
			return nil
		}
		if err := readCounts(ctx, &c, s, minT, cs[i].T-1); err != nil {
			return err
		}
		for k, e := range c.Estimates { // the samples that were kept lie between the estimates
			start := model.DownsampleStart(e.MinT)
			c.Estimates[k].MinT, c.Estimates[k].MaxT = start, start+model.DownsampleInterval-1
		}
		c.DropRanges(0, c.Estimates)
		expired, _ := slices.BinarySearch(c.T, minT)
		samples += countFloats(&c, expired)
		return nil
	})
	return samples, err
}
