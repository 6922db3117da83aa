package retention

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
func (p *Policy) downsampling(oldest func(after time.Duration) time.Time) (cs shard.Cutoffs) {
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

// DownsamplingAt returns the cutoffs at a time, before a shard rounds them.
func (p *Policy) DownsamplingAt(now time.Time) shard.Cutoffs {
	return p.downsampling(func(after time.Duration) time.Time { return now.Add(-after) })
}

// downsampleOps returns the downsamplings that are due, by shard.
func (m *Manager) downsampleOps(p *Policy, now time.Time) map[int][]byte {
	ops := map[int][]byte{}
	for i, s := range m.env.Shards.All() {
		if !m.env.Leads(i) {
			continue
		}
		if op := s.DueDownsampling(now, p.DownsamplingAt(now), m.env.Shards.DedupLabel()); op != nil {
			ops[i] = op
		}
	}
	return ops
}

// overdueDownsampling returns the cutoffs that normal aging would have reached in a shard: one block
// window before those that were due a short while ago.
func (m *Manager) overdueDownsampling(p *Policy, s *shard.Shard, now time.Time) shard.Cutoffs {
	cs := p.downsampling(func(after time.Duration) time.Time { return now.Add(-after - slackOf(after)) })
	cs = s.RoundDownsampling(now, cs, m.env.Shards.DedupLabel())
	for i := range cs {
		cs[i].T = max(cs[i].T, math.MinInt64+1) - 1
	}
	return s.RoundDownsampling(now, cs, m.env.Shards.DedupLabel())
}

// laggingDownsampling returns the cutoffs that are due in a shard if it is further behind than normal aging leaves it, and
// otherwise nil.
func (m *Manager) laggingDownsampling(p *Policy, s *shard.Shard, now time.Time) shard.Cutoffs {
	if s.DownsamplingRules().Covers(m.overdueDownsampling(p, s, now)) {
		return nil
	}
	return s.RoundDownsampling(now, p.DownsamplingAt(now), m.env.Shards.DedupLabel())
}

// countRaw counts the float samples from minT to the cutoff of rule i that are not downsampled yet.
func countRaw(ctx context.Context, r model.Reader, cs shard.Cutoffs, i int, minT int64) (samples int64, err error) {
	if cs[i].T <= minT {
		return 0, nil
	}

	var c model.Columns
	err = eachSeriesOfRule(ctx, r, cs, i, span{-maxTime, cs[i].T - 1}, func(s model.Series) error {
		n, err := countRawSamples(ctx, &c, s, span{minT, cs[i].T - 1})
		samples += n
		return err
	})
	return samples, err
}

// countRawSamples is like countSamples, but counts only the float samples that are not downsampled yet.
func countRawSamples(ctx context.Context, c *model.Columns, s model.Series, within span) (int64, error) {
	if within.minT > within.maxT {
		return 0, nil
	}
	if err := readCounts(ctx, c, s, within); err != nil {
		return 0, err
	}

	// The samples that were kept are between the estimates.
	for k, e := range c.Estimates {
		start := model.DownsampleStart(e.MinT)
		c.Estimates[k].MinT = start
		c.Estimates[k].MaxT = start + model.DownsampleInterval - 1
	}
	c.DropRanges(0, c.Estimates)

	first, _ := slices.BinarySearch(c.T, within.minT)
	return c.Floats(first), nil
}
