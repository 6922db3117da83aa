package forward

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// deferDeleted removes the entries that a queued deletion covers from the buffer of a peer. They may have been written
// after the deletion, and the peer would then wrongly apply it to them.
func (t *transmission) deferDeleted(ctx context.Context) error {
	if !t.d.isPeer() {
		return nil
	}
	if t.d.o.syncRecords(ctx) != nil {
		return errRoleUnconfirmed
	}
	deletions, err := t.d.o.QueuedDeletions()
	if err != nil {
		return err
	}
	if t.isOvertaken() {
		return errRoleUnconfirmed
	}
	if len(deletions) == 0 {
		return nil
	}
	b := &t.buffer.batch
	b.Series = slices.DeleteFunc(b.Series, func(entry model.BatchSeries) bool {
		times, isCovered := coveredRange(deletions, b, entry)
		if isCovered {
			t.deferred = append(t.deferred, times)
		}
		return isCovered
	})
	t.deferred = joinRanges(t.deferred)
	return nil
}

// isOvertaken reports whether another owner of the shard has let the peer apply a deletion that ended during this step.
func (t *transmission) isOvertaken() bool {
	o := t.d.o
	role := o.Role()
	return role.Deletions > t.deletions && ReadPeerProgress(o.Store, o.Shards.Layout().Shards, role).Deletions > t.deletions
}

// coveredRange returns the time range of an entry, and whether a deletion can affect any part of it.
func coveredRange(deletions []api.Deletion, b *model.Batch, entry model.BatchSeries) (times model.TimeRange, isCovered bool) {
	part := *b
	part.Series = []model.BatchSeries{entry}
	times = timeRangeOf(&part)
	hasSummary := false // which extends beyond its timestamp
	for _, e := range b.Exemplars[entry.EFrom:entry.ETo] {
		times.MinT = min(times.MinT, e.T)
		times.MaxT = max(times.MaxT, e.T)
		hasSummary = hasSummary || e.IsSummary()
	}
	ls := model.KeyLabels(entry.Key)
	matches := func(selector []*labels.Matcher) bool { return labels.Selector(selector).Matches(ls) }
	return times, slices.ContainsFunc(deletions, func(d api.Deletion) bool {
		overlaps := max(d.MinT, times.MinT) <= min(d.MaxT, times.MaxT)
		return (overlaps || hasSummary) && slices.ContainsFunc(d.Selectors, matches)
	})
}

// withDeferred returns the cursor with additional deferred samples, which were written since a time.
func (c cursor) withDeferred(ranges []model.TimeRange, since int64) cursor {
	if len(ranges) > 0 {
		c.DeferredSince = min(c.completeUntil(), since)
		c.Deferred = joinRanges(slices.Concat(c.Deferred, ranges))
	}
	return c
}

// withDeferredPending returns a cursor that reads the deferred samples again.
func (c cursor) withDeferredPending() cursor {
	c = c.withPending(c.Deferred)
	c.Since = c.completeUntil()
	c.Deferred = nil
	c.DeferredSince = 0
	return c
}

// completeUntil is like Since, but includes the deferred samples.
func (c cursor) completeUntil() int64 {
	if len(c.Deferred) == 0 {
		return c.Since
	}
	return min(c.Since, c.DeferredSince)
}
