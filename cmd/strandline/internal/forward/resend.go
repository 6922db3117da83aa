package forward

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// Gap is a period in which a destination has rejected samples, or in which its backlog was abandoned.
type Gap struct {
	Destination string    `json:"destination"`
	Start       time.Time `json:"start"`
	End         time.Time `json:"end"`
	// Withheld is set if the period overlaps an imported one, of which the destination gets no samples.
	Withheld bool `json:"withheld,omitempty"`
}

// gapsOf returns the gaps of all shards, without the times that retention has removed.
func gapsOf(records map[int]record) []model.TimeRange {
	var gaps []model.TimeRange
	for _, r := range records {
		stored := cursor{Pending: r.Gaps}.withoutBefore(max(r.Cutoffs.Retention, 0))
		gaps = append(gaps, stored.Pending...)
	}
	return joinRanges(gaps)
}

// Resend returns the gaps of the destination with a name, or of all if it is empty. Unless dryRun is set, their samples
// are then sent again in the background.
func (f *Forwarder) Resend(ctx context.Context, name string, dryRun bool) ([]Gap, error) {
	destinations := *f.destinations.Load()
	if name != "" {
		d, err := f.destinationNamed(name)
		if err != nil {
			return nil, err
		}
		destinations = []*destination{d}
	}
	list := []Gap{}
	for _, d := range destinations {
		gaps, err := d.resend(ctx, dryRun)
		if err != nil {
			return nil, &query.Error{Kind: query.Unavailable, Err: err}
		}
		for _, r := range gaps {
			list = append(list, d.describeGap(r))
		}
	}
	return list, nil
}

// ResendPeriod sends all samples of a period to the destination with a name again, in the background, unless dryRun is set.
func (f *Forwarder) ResendPeriod(ctx context.Context, name string, period model.TimeRange, dryRun bool) ([]Gap, error) {
	d, err := f.destinationNamed(name)
	if err != nil {
		return nil, err
	}
	_, err = changeCursors(ctx, d.o, d.prefix, func(c cursor) (cursor, bool) { return c.withPeriodPending(period), !dryRun })
	if err != nil {
		return nil, &query.Error{Kind: query.Unavailable, Err: err}
	}
	return []Gap{d.describeGap(period)}, nil
}

func (f *Forwarder) destinationNamed(name string) (*destination, error) {
	for _, d := range *f.destinations.Load() {
		if d.Name == name {
			return d, nil
		}
	}
	return nil, api.BadParam("destination", fmt.Errorf("remote_write has no entry with the name %.100q", name))
}

func (d *destination) describeGap(r model.TimeRange) Gap {
	overlaps := func(x model.TimeRange) bool { return x.MinT <= r.MaxT && r.MinT <= x.MaxT }
	withheld := !d.getsImports() && slices.ContainsFunc(d.o.Shards.Imported(), overlaps)
	return Gap{Destination: d.Name, Start: dateOf(r.MinT), End: dateOf(r.MaxT), Withheld: withheld}
}

// dateOf returns a time that JSON can represent, whatever timestamp a sender has used.
func dateOf(t int64) time.Time {
	latest := time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
	return time.UnixMilli(min(max(t, time.Time{}.UnixMilli()), latest.UnixMilli())).UTC()
}

// resend makes the gaps pending in the records, and returns them.
func (d *destination) resend(ctx context.Context, dryRun bool) ([]model.TimeRange, error) {
	records, err := changeCursors(ctx, d.o, d.prefix, func(c cursor) (cursor, bool) {
		c = d.withRequestedImports(c)
		return c.withGapsPending(), len(c.Gaps) > 0 && !dryRun
	})
	for i, r := range records {
		r.cursor = d.withRequestedImports(r.cursor)
		records[i] = r
	}
	return gapsOf(records), err
}

// ResendToPeer makes the samples in some ranges pending for the peer. It requires Shards, Store and Sync in o.
//
// It restarts the workers even if the saved cursors have these ranges, because a worker can be ahead of its saved cursor.
func ResendToPeer(ctx context.Context, o *Options, ranges []model.TimeRange) error {
	ranges = joinRanges(slices.Clone(ranges))
	_, err := changeCursors(ctx, o, prefixOf(PeerName), func(c cursor) (cursor, bool) { return c.withResent(ranges), true })
	return err
}

// ResendToDemotedPeer is like ResendToPeer, but leaves the cursors that already have the ranges. Their workers cannot have sent
// them, because a demoted peer accepts no samples.
func ResendToDemotedPeer(ctx context.Context, o *Options, ranges []model.TimeRange) error {
	ranges = joinRanges(slices.Clone(ranges))
	_, err := changeCursors(ctx, o, prefixOf(PeerName), func(c cursor) (cursor, bool) {
		next := c.withResent(ranges)
		return next, next.After != c.After || next.Since != c.Since || !slices.Equal(next.Pending, c.Pending)
	})
	return err
}

// AddPeerGaps records that the peer has lost the samples in some ranges. It requires Shards, Store and Sync in o.
func AddPeerGaps(ctx context.Context, o *Options, ranges []model.TimeRange) error {
	_, err := changeCursors(ctx, o, prefixOf(PeerName), func(c cursor) (cursor, bool) { return c.withGaps(ranges), true })
	return err
}

// changeCursors edits the saved cursors of a destination, and returns the previous records. It also releases the shards
// whose cursors have changed, so that the owners restart from them.
func changeCursors(ctx context.Context, o *Options, prefix string, edit func(cursor) (_ cursor, changed bool)) (records map[int]record, err error) {
	err = recordtable.Retry(ctx, func() error {
		if err := o.syncRecords(ctx); err != nil {
			return err
		}
		records = loadRecords(o.Store, prefix)
		var change model.RecordChange
		for i, r := range records {
			next, changed := edit(r.cursor)
			if !changed || r.err != nil {
				continue
			}
			// The new revision would hide a recovery from the next owner.
			r.cursor = next.rewind(o.Shards.RecoveredIndex(i, r.rev))
			r.Owner = ""
			putRecord(&change, prefix, i, r)
		}
		return changeRecords(ctx, o.Store, &change)
	})
	return records, err
}
