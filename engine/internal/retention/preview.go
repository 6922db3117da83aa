package retention

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Effect is the result of a dry run for one retention rule.
type Effect struct {
	// Rule is the rule, with Keep set to its effective retention. The last effect is that of the
	// default retention, and has no matchers.
	Rule model.RetentionRule
	// Cutoff is the time before which samples would be removed, in milliseconds; math.MinInt64 if
	// they are kept forever.
	Cutoff int64
	// Matched is the number of stored series to which the rule applies.
	Matched int
	// Series is the number of series that would lose samples, and Samples the number of these samples.
	Series  int
	Samples int64
	// Bytes estimates the disk space of the samples in one replica, from the average size of a sample.
	Bytes int64
	// Downsampled counts the remaining float samples that are older than Rule.DownsampleAfter and not
	// downsampled yet. Most of them would be dropped.
	Downsampled int64
}

// Preview implements engine.DB.PreviewRetentionSettings for valid settings. sampleBytes is the average size of a
// sample.
func (m *Manager) Preview(ctx context.Context, r model.Reader, s Settings, sampleBytes float64) (_ []Effect, warnings []string, _ error) {
	peers, err := m.env.Peers().RetentionReports(ctx, false)
	if err != nil {
		return nil, nil, err
	}
	p, now := m.Policy().with(s), m.env.Ages.Now(m.env.Clock.Now())
	a, cs := compareSettings(m.Policy(), s, peers), p.hourly(now)
	byKind := a.previewWarnings(m.withDiskLimit(s))
	m.addSuspensionWarning(&byKind, p.bytes)
	warnings = byKind.All()
	kept, unknown := m.predictSizeLimit(ctx, p.bytes, now)
	if len(unknown) > 0 {
		warnings = append(warnings, fmt.Sprintf("retention-bytes may delete more samples than shown, because these nodes did not report the size of their blocks: %s.", strings.Join(unknown, ", ")))
	}
	if limited := cs.AtLeast(kept.minT); !cs.Covers(limited) || kept.maxT < math.MaxInt64 {
		cs, warnings = limited, append(warnings, "The blocks of a node exceed retention-bytes. The counts include an estimate of the oldest samples that the limit would delete, but no samples in the future.")
	}
	var effects []Effect
	err = m.env.Jobs.Run(budget.OnRequest(ctx), budget.JobRetentionPreview, budget.NoShard, func(ctx context.Context) (err error) {
		effects, err = effectsOf(ctx, r, p, cs, now, sampleBytes)
		return err
	})
	return effects, warnings, err
}

func effectsOf(ctx context.Context, r model.Reader, p *Policy, cs shard.Cutoffs, now time.Time, sampleBytes float64) ([]Effect, error) {
	downsampling := p.DownsamplingAt(now)
	effects := make([]Effect, len(cs))
	job := budget.JobOf(ctx)
	job.AddTotal(int64(len(effects)))
	for i := range effects {
		e := &effects[i]
		if i < len(p.rules) {
			e.Rule = p.rules[i]
		}
		e.Rule.Keep, e.Cutoff = p.keep(i), cs[i].T
		err := eachSeriesOfRule(ctx, r, cs, i, span{-maxTime, maxTime}, func(model.Series) error { e.Matched++; return nil })
		if err == nil {
			e.Series, e.Samples, err = countBefore(ctx, r, cs, i)
		}
		if err == nil && i < len(downsampling) {
			e.Downsampled, err = countRaw(ctx, r, downsampling, i, e.Cutoff)
		}
		if err != nil {
			return nil, err
		}
		e.Bytes = int64(float64(e.Samples) * sampleBytes)
		job.Advance(1)
	}
	return effects, nil
}

// countBefore counts the samples before the cutoff of rule i, and the series that have them.
func countBefore(ctx context.Context, r model.Reader, cs shard.Cutoffs, i int) (series int, samples int64, err error) {
	if cs[i].T == math.MinInt64 {
		return 0, 0, nil
	}
	return countWithin(ctx, r, cs, i, span{-maxTime, cs[i].T - 1})
}

// countWithin counts the samples of rule i in a time range, and the series that have them.
func countWithin(ctx context.Context, r model.Reader, cs shard.Cutoffs, i int, within span) (series int, samples int64, err error) {
	var c model.Columns
	err = eachSeriesOfRule(ctx, r, cs, i, within, func(s model.Series) error {
		n, err := countSamples(ctx, &c, s, within)
		samples += n
		if n > 0 {
			series++
		}
		return err
	})
	return series, samples, err
}

// countSamples counts the samples of a series in a time range, up to whose end it was selected. c is a buffer.
func countSamples(ctx context.Context, c *model.Columns, s model.Series, within span) (int64, error) {
	if within.minT > within.maxT {
		return 0, nil
	}
	if err := readCounts(ctx, c, s, within); err != nil {
		return 0, err
	}

	first, _ := slices.BinarySearch(c.T, within.minT)
	samples := c.Floats(first)
	for _, h := range c.Hist {
		if h.T >= within.minT {
			samples++
		}
	}
	return samples, nil
}

// readCounts reads as little of a series as is needed to count its samples in a time range.
func readCounts(ctx context.Context, c *model.Columns, s model.Series, within span) error {
	c.Reset()
	c.Context = model.OmitNothing(ctx) // an outage of the object store must not hide samples that would be lost
	width := within.maxT - max(within.minT, -maxTime) + 1
	return s.ReadWindows(c, &model.Windows{First: within.maxT, Width: width, Count: 1, Need: model.NeedEnds})
}

// eachSeriesOfRule calls fn with the series that rule i applies to and that have samples in a time range.
func eachSeriesOfRule(ctx context.Context, r model.Reader, cs shard.Cutoffs, i int, within span, fn func(model.Series) error) error {
	var key []byte
	return r.Scan(ctx, &model.SelectRequest{MinT: within.minT, MaxT: within.maxT, Matchers: cs[i].Match}, func(s model.Series) error {
		key = model.AppendKey(key[:0], s.Labels())
		if cs[:i].Find(key) >= 0 {
			return nil
		}
		return fn(s)
	})
}
