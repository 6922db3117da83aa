package retention

import (
	"context"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// negligibleRatio is the number of remaining samples per affected one at which a count stops, so that a small change does
// not read all of the history.
const negligibleRatio = 200

// impact describes the samples on this node that a change of the policy, or overdue expiry, would remove.
type impact struct {
	deleted, downsampled int64
	// share is the largest affected fraction of the samples or the time span of any seriesGroup, or of the size of the blocks.
	share     float64
	overLimit bool  // a lower size limit deletes some of the samples
	err       error // the count is incomplete
	large     bool  // it requires a confirmation
}

// removal selects the samples of a shard that expire, or are downsampled, when its cutoffs advance.
type removal struct {
	now int64 // Unix milliseconds
	// from and to are the retention cutoffs. to has one per rule and a last one for all other series.
	from, to shard.Cutoffs
	// downsampleTo has the rules of to, up to the last one that downsamples. The latest of downsampleFrom applies.
	downsampleFrom []shard.Cutoffs
	downsampleTo   shard.Cutoffs
}

// seriesGroup identifies the series that have the same rule in removal.from, and the same rule in removal.to. The share is
// computed per group, because the history of one rule can be valuable although it is a tiny part of the store.
type seriesGroup struct{ from, to int }

// sampleCounts are the samples of a seriesGroup. remaining includes those that are downsampled.
type sampleCounts struct {
	deleted, downsampled, remaining int64
	// spanShare is the largest fraction of the time since its first sample that a series loses. Old history is often much
	// sparser than recent data, so years of it can be a small share of the samples.
	spanShare float64
}

func (c *sampleCounts) affected() int64 { return c.deleted + c.downsampled }

// needsRemaining reports whether further remaining samples make a difference to the share.
func (c *sampleCounts) needsRemaining() bool { return c.remaining < negligibleRatio*c.affected() }

// groupCounts has the groups with affected samples.
type groupCounts map[seriesGroup]*sampleCounts

func (counts groupCounts) add(g seriesGroup, deleted, downsampled int64, spanShare float64) {
	if deleted+downsampled == 0 {
		return
	}
	if counts[g] == nil {
		counts[g] = &sampleCounts{}
	}

	counts[g].deleted += deleted
	counts[g].downsampled += downsampled
	counts[g].spanShare = max(counts[g].spanShare, spanShare)
}

// spanShare returns the fraction of the time from the oldest affected sample until now that ends before the cutoff.
// c has the first and the last samples of a series in the affected span.
func (rm *removal) spanShare(c *model.Columns, affected span) float64 {
	oldest := affected.maxT
	if i, _ := slices.BinarySearch(c.T, affected.minT); i < len(c.T) {
		oldest = min(oldest, c.T[i])
	}
	for _, h := range c.Hist {
		if h.T >= affected.minT {
			oldest = min(oldest, h.T)
		}
	}
	return float64(affected.maxT-oldest) / float64(max(1, rm.now-oldest))
}

// measure counts the samples that a removal affects in the local replicas. It skips corrupt blocks, and does not set
// impact.large.
func (m *Manager) measure(ctx context.Context, removalOf func(*shard.Shard) removal) impact {
	counts := groupCounts{}
	eachShard := func(count func(context.Context, model.Reader, *removal) error) error {
		for i, s := range m.env.Shards.All() {
			rm := removalOf(s)
			err := m.readShard(ctx, i, func(ctx context.Context, r model.Reader) error { return count(ctx, r, &rm) })
			if err != nil {
				return err
			}
		}
		return nil
	}

	err := eachShard(counts.addAffected)
	if err == nil && len(counts) > 0 {
		err = eachShard(counts.addRemaining)
	}

	result := impact{err: err}
	for _, c := range counts {
		result.deleted += c.deleted
		result.downsampled += c.downsampled
		result.share = max(result.share, c.spanShare, float64(c.affected())/float64(max(1, c.deleted+c.remaining)))
	}
	return result
}

// addAffected counts the samples of a shard that are deleted or downsampled.
func (counts groupCounts) addAffected(ctx context.Context, r model.Reader, rm *removal) error {
	for rule := range rm.to {
		if err := counts.addDeleted(ctx, r, rm, rule); err != nil {
			return err
		}
	}
	for rule := range rm.downsampleTo {
		if err := counts.addDownsampled(ctx, r, rm, rule); err != nil {
			return err
		}
	}
	return nil
}

func (counts groupCounts) addDeleted(ctx context.Context, r model.Reader, rm *removal, rule int) error {
	cutoff := rm.to[rule].T
	unchanged := rm.from.SameMatchers(rm.to) && rm.from[rule].T >= cutoff
	if cutoff == math.MinInt64 || unchanged {
		return nil
	}

	var c model.Columns
	var key []byte
	return eachSeriesOfRule(ctx, r, rm.to, rule, span{-maxTime, cutoff - 1}, func(s model.Series) error {
		key = model.AppendKey(key[:0], s.Labels())
		deleted := span{rm.from.Of(key), cutoff - 1}
		n, err := countSamples(ctx, &c, s, deleted)
		counts.add(seriesGroup{rm.from.Find(key), rule}, n, 0, rm.spanShare(&c, deleted))
		return err
	})
}

func (counts groupCounts) addDownsampled(ctx context.Context, r model.Reader, rm *removal, rule int) error {
	cutoff := rm.downsampleTo[rule].T
	if cutoff <= rm.to[rule].T {
		return nil
	}

	var c model.Columns
	var key []byte
	return eachSeriesOfRule(ctx, r, rm.to, rule, span{-maxTime, cutoff - 1}, func(s model.Series) error {
		key = model.AppendKey(key[:0], s.Labels())
		start := rm.to[rule].T
		for _, cs := range rm.downsampleFrom {
			start = max(start, cs.Of(key))
		}

		downsampled := span{start, cutoff - 1}
		n, err := countRawSamples(ctx, &c, s, downsampled)
		counts.add(seriesGroup{rm.from.Find(key), rule}, 0, n, rm.spanShare(&c, downsampled))
		return err
	})
}

// addRemaining counts the samples of a shard that the affected groups keep.
func (counts groupCounts) addRemaining(ctx context.Context, r model.Reader, rm *removal) error {
	var c model.Columns
	var key []byte
	for g, group := range counts {
		if !group.needsRemaining() {
			continue
		}

		kept := span{max(rm.to[g.to].T, -maxTime), maxTime}
		err := eachSeriesOfRule(ctx, r, rm.to, g.to, kept, func(s model.Series) error {
			key = model.AppendKey(key[:0], s.Labels())
			if !group.needsRemaining() || rm.from.Find(key) != g.from {
				return nil
			}

			n, err := countSamples(ctx, &c, s, kept)
			group.remaining += n
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
