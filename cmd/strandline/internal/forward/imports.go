package forward

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// headerSendImports is an entry of a destination's headers with which any receiver gets imported history.
	headerSendImports = "X-Strandline-Send-Imports"
	// liveAge is the age, in milliseconds, up to which a sample is always sent if it has that age when it is written.
	// An imported period can also have new samples. See ImportLimit.
	liveAge = 60 * 1000
	// maxLimitAge is the age of ImportLimit.End, in milliseconds, from which a backfill fails instead of waiting.
	maxLimitAge = 3 * liveAge
)

// ImportLimit describes which samples can be imported without being forwarded to another kind of system. Stored samples
// have no origin, so a period must be forwarded before it is imported. Times are in Unix milliseconds.
type ImportLimit struct {
	Applies bool  `json:"applies"` // a receiver must not get imports
	End     int64 `json:"end"`     // the newest timestamp that is withheld from all of those
	Now     int64 `json:"now"`
}

// ImportLimit returns the limit of the saved cursors, which also holds after a crash or a failover.
func (f *Forwarder) ImportLimit() ImportLimit {
	limit := ImportLimit{Now: f.o.Node.Now().UnixMilli()}
	since := limit.Now
	for _, d := range *f.destinations.Load() {
		if d.getsImports() {
			continue
		}
		limit.Applies = true
		for _, r := range loadRecords(f.o.Store, d.prefix) {
			if r.err == nil {
				since = min(since, r.Since)
			}
		}
	}
	limit.End = since - liveAge - 1
	return limit
}

// CheckBackfill returns an error unless the results of a rule backfill are within the limit. If they soon will be, the
// error is model.ErrHistoryFull, after which a backfill releases its memory, waits, and repeats the batch.
func (l ImportLimit) CheckBackfill(b *model.Batch) error {
	switch {
	case !l.Applies || timeRangeOf(b).MaxT <= l.End:
		return nil
	case l.Now-l.End <= maxLimitAge:
		return model.ErrHistoryFull
	}
	return fmt.Errorf("a remote_write receiver is behind, and would get the results with its backlog; "+
		"repeat the backfill when it has caught up, or end it before %s", model.Moment(l.End))
}

// getsImports reports whether the receiver is known to get imported samples, even if this node has not sent to it.
func (d *destination) getsImports() bool {
	return d.sendsImports || d.isStrandline.Load() || !d.hasResponded.Load() && readDownstream(d.o.Store, d.prefix) != ""
}

// withheldRanges returns the times of the imported samples that the receiver must not get. Another kind of system is
// often the source of the import, and would store these samples a second time with the external labels.
//
// It covers the samples that were applied before the call. since is cursor.Since.
func (d *destination) withheldRanges(ctx context.Context, since int64) ([]model.TimeRange, error) {
	if d.sendsImports || d.isStrandline.Load() {
		return nil, nil
	}
	if err := d.o.syncRecords(ctx); err != nil {
		return nil, err
	}
	ranges := rangesUpTo(d.o.Shards.Imported(), since-liveAge-1)
	if len(ranges) > 0 && !d.hasResponded.Load() {
		if _, err := d.sender.Probe(ctx); err != nil {
			return nil, sendError{err}
		}
	}
	if d.isStrandline.Load() {
		return nil, nil
	}
	return ranges, nil
}

// rangesUpTo removes the times after t from sorted ranges, which it modifies.
func rangesUpTo(ranges []model.TimeRange, t int64) []model.TimeRange {
	ranges = slices.DeleteFunc(ranges, func(r model.TimeRange) bool { return r.MinT > t })
	if last := len(ranges) - 1; last >= 0 {
		ranges[last].MaxT = min(ranges[last].MaxT, t)
	}
	return ranges
}

// rangeWith returns the range that contains t.
func rangeWith(ranges []model.TimeRange, t int64) (_ model.TimeRange, found bool) {
	for _, r := range ranges {
		if r.MinT <= t && t <= r.MaxT {
			return r, true
		}
	}
	return model.TimeRange{}, false
}

// withholds reports whether a timestamp is in one of the withheld ranges, and records it if so.
func (t *transmission) withholds(at int64) bool {
	if _, found := rangeWith(t.withheld, at); !found {
		return false
	}
	if t.omitted == nil {
		t.omitted = &model.TimeRange{MinT: at, MaxT: at}
	}
	t.omitted.MinT = min(t.omitted.MinT, at)
	t.omitted.MaxT = max(t.omitted.MaxT, at)
	return true
}

// noteWithheld adds the times of withheld samples to a cursor, because late samples of live senders can be among them.
func (d *destination) noteWithheld(c cursor, times model.TimeRange) cursor {
	d.importWarning.Do(func() {
		d.log.Warn("imported history is not forwarded to another kind of system; send it with strandline copy, or add the header " + headerSendImports)
	})
	now := d.o.Node.Now()
	c.Withheld = joinRanges(slices.Concat(c.recentlyWithheld(now), []model.TimeRange{times}))
	c.WithheldAt = now.UnixMilli()
	return c
}

// recentlyWithheld returns Withheld while it is reported. It expires, so that a later resend does not include an old import.
func (c cursor) recentlyWithheld(now time.Time) []model.TimeRange {
	if now.Sub(time.UnixMilli(c.WithheldAt)) >= reportedGap {
		return nil
	}
	return c.Withheld
}

// withRequestedImports turns the withheld ranges of a cursor into gaps if the destination now requests imports.
func (d *destination) withRequestedImports(c cursor) cursor {
	if d.sendsImports {
		c = c.withGaps(c.recentlyWithheld(d.o.Node.Now()))
		c.Withheld = nil
	}
	return c
}
