package retention

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// Reasons for which the policy deletes samples.
const (
	byAge = iota
	byRules
	bySize
	byFuture
	byDownsampling
	reasonCount
)

// deletionReasons returns the name of each reason in the server log and in metrics.
func deletionReasons() [reasonCount]string {
	return [...]string{"retention", "retention-rules", "retention-bytes", "future", "downsampling"}
}

// Deletions collects what the operations of one maintenance run delete.
type Deletions struct {
	m        *Manager
	byReason [reasonCount]struct {
		shards    []int
		cutoff    int64 // the latest one
		samples   int64
		uncounted bool // there may be more samples
	}
}

func (d *Deletions) add(reason, i int, cutoff, samples int64, counted bool) {
	if samples <= 0 && counted {
		return
	}
	r := &d.byReason[reason]
	if len(r.shards) == 0 || cutoff > r.cutoff {
		r.cutoff = cutoff
	}
	r.shards, r.samples, r.uncounted = slices.Compact(append(r.shards, i)), r.samples+max(0, samples), r.uncounted || !counted
}

// addExpired counts what shard i loses by cutoffs, of which the last is that of the series without a
// rule, and by the size limit, which narrows the time range to remains.
func (d *Deletions) addExpired(ctx context.Context, i int, cs shard.Cutoffs, remains span) {
	s := d.m.env.Shards.All()[i]
	oldest := s.OldestSample()
	count := func(reason int, cs shard.Cutoffs, rule int, within span, cutoff int64) {
		// Counting tiered samples would download their blocks every hour.
		if slices.ContainsFunc(s.Blocks(), func(b shard.BlockRef) bool { return b.Object != nil && b.MinT <= within.maxT && b.MaxT >= within.minT }) {
			d.add(reason, i, cutoff, 0, !d.mayHaveSeries(ctx, i, cs, rule, within))
			return
		}
		var samples int64
		err := d.m.readShard(ctx, i, func(ctx context.Context, r model.Reader) (err error) {
			_, samples, err = countWithin(ctx, r, cs, rule, within)
			return err
		})
		d.add(reason, i, cutoff, samples, err == nil)
	}
	current := s.RetentionRules()
	for rule, c := range cs {
		reason := byRules
		if rule == len(cs)-1 {
			reason = byAge
		}
		// Other rules may keep years of older blocks, which must not be searched every hour.
		visible := oldest
		if current.SameMatchers(cs) {
			visible = max(oldest, current[rule].T)
		}
		if c.T > visible {
			count(reason, cs, rule, span{visible, c.T - 1}, c.T)
		}
		if from := max(oldest, c.T); remains.minT > from {
			count(bySize, cs, rule, span{from, remains.minT - 1}, remains.minT)
		}
	}
	if remains.maxT < math.MaxInt64 {
		count(byFuture, shard.Cutoffs{{}}, 0, span{remains.maxT + 1, maxTime}, remains.maxT+1)
	}
}

// addDownsampled notes a downsampling of shard i. Counting its samples would read all of the history.
func (d *Deletions) addDownsampled(ctx context.Context, i int, cs shard.Cutoffs) {
	oldest := d.m.env.Shards.All()[i].OldestSample()
	for rule, c := range cs {
		if oldest < c.T && d.mayHaveSeries(ctx, i, cs, rule, span{oldest, c.T - 1}) {
			d.add(byDownsampling, i, c.T, 0, false)
		}
	}
}

var errMatched = errors.New("a series matches")

// mayHaveSeries reports whether a rule applies to a series of shard i in a time range, or the search has failed. It
// reads only indexes.
func (d *Deletions) mayHaveSeries(ctx context.Context, i int, cs shard.Cutoffs, rule int, within span) (found bool) {
	err := d.m.readShard(ctx, i, func(ctx context.Context, r model.Reader) error {
		err := eachSeriesOfRule(ctx, r, cs, rule, within, func(model.Series) error { return errMatched })
		found = errors.Is(err, errMatched)
		if found {
			return nil
		}
		return err
	})
	return found || err != nil
}

// Log writes one line per reason.
func (d *Deletions) Log() {
	for reason, r := range d.byReason {
		if len(r.shards) == 0 {
			continue
		}
		level, samples := slog.LevelInfo, slog.Int64("samples", r.samples)
		if reason == bySize || reason == byFuture {
			level = slog.LevelWarn
		}
		if r.uncounted && r.samples == 0 {
			samples.Value = slog.StringValue("unknown")
		} else if r.uncounted {
			samples.Key = "samples_at_least"
		}
		d.m.env.Logger.Log(context.Background(), level, "deleting samples because of the retention policy",
			"reason", deletionReasons()[reason], samples, "cutoff", utc(r.cutoff), "shards", r.shards)
	}
}

// Count adds the deletions to the metrics.
func (d *Deletions) Count() {
	for reason, r := range d.byReason {
		d.m.deleted[reason].deletions.Add(int64(len(r.shards)))
		d.m.deleted[reason].samples.Add(r.samples)
	}
}

// Total counts the deletions for one reason since the start.
type Total struct {
	Reason             string
	Deletions, Samples int64
	HasSamples         bool // false for downsampling, whose samples are not counted
}

// Totals returns the total of each reason.
func (m *Manager) Totals() (totals []Total) {
	for i, reason := range deletionReasons() {
		totals = append(totals, Total{reason, m.deleted[i].deletions.Load(), m.deleted[i].samples.Load(), i != byDownsampling})
	}
	return totals
}
