package forward

import (
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// startTime returns the timestamp with which a shard without a record begins. It is the same for all shards, even if
// the first replica of a shard gets the configuration much later than the others.
func (c *coordinator) startTime(records map[int]record) int64 {
	start := c.started.UnixMilli()
	for _, r := range records {
		if r.Start != 0 {
			start = min(start, r.Start)
		}
	}
	return start
}

// startingCursor returns the cursor from which a replica continues, or false if the replica is not up to date.
func (c *coordinator) startingCursor(i int, r record, tail *shard.Tail, layout model.Layout) (cursor, bool) {
	index, written, err := tail.Written(r.Index)
	if err != nil || !c.o.Shards.Current(i) || tail.LastSplit() < max(r.Split, layout.LastSplit(i)) {
		return cursor{}, false
	}
	if !r.exists() {
		first := cursor{Split: tail.LastSplit(), Since: r.Start, Cutoffs: tail.Cutoffs()}
		return first.extend(index, written).withoutBefore(r.Start), true
	}
	start := r.rewind(c.o.Shards.RecoveredIndex(i, r.rev))
	// A leader does not wait for the index, because the log may have been shortened without a record of it.
	if index < start.Index && !c.o.Shards.Leads(i) {
		return cursor{}, false
	}
	start = withDroppedBlocks(start, r.Saved, tail)
	if r.Saved <= c.o.created.UnixMilli() || index < start.Index {
		start, err = withSamplesAfterSave(start, r.Saved, tail)
	}
	return start, err == nil
}

// withDroppedBlocks adds the period from the last save to the retention cutoff, if the replica no longer knows what was
// written in it. The worker then reports that period as expired.
func withDroppedBlocks(c cursor, saved int64, tail *shard.Tail) cursor {
	cutoff := tail.Cutoffs().Retention
	if c.Index >= tail.LoadedIndex() || saved >= cutoff {
		return c
	}
	return c.extend(c.Index, []model.TimeRange{{MinT: saved, MaxT: cutoff - 1}})
}

// withSamplesAfterSave adds the samples that this process has applied and that are newer than the last save. They are
// normally above the index anyway. They are not if the log was shortened without a record, for example by the
// recovery of an older release, and has grown again.
func withSamplesAfterSave(c cursor, saved int64, tail *shard.Tail) (cursor, error) {
	loaded := tail.LoadedIndex()
	if loaded >= c.Index {
		return c, nil
	}
	_, written, err := tail.Written(loaded)
	if err != nil {
		return c, err
	}
	newer := cursor{Pending: joinRanges(written)}.withoutUpTo(saved).Pending
	if len(newer) == 0 {
		return c, nil
	}
	c = c.extend(c.Index, newer)
	c.After = min(c.After, loaded)
	return c, nil
}
