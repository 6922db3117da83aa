package forward

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// logEnds returns the index of each shard above which a new destination begins. At startup, the server has already
// accepted writes while it opened its storage.
func logEnds(shards Shards, isStartup bool) map[int]uint64 {
	ends := map[int]uint64{}
	for i := range shards.Layout().Shards {
		if isStartup {
			if index, ok := shards.OpenedIndex(i); ok {
				ends[i] = index
			}
			continue
		}
		tail := shards.Open(i, 0)
		if index, _, err := tail.Written(math.MaxUint64); err == nil {
			ends[i] = index
		}
		tail.Close()
	}
	return ends
}

// rewindToLogEnds moves back the cursors of a standalone server that are ahead of its logs, because the indexes of the
// lost entries are reused. It includes the destinations that are not configured, which may be restored later.
func rewindToLogEnds(o *Options) error {
	var change model.RecordChange
	for _, stored := range o.Store.Records(destinationPrefix) {
		prefix, number, _ := strings.Cut(stored.Key, cursorInfix)
		i, err := strconv.Atoi(number)
		if err != nil || i < 0 {
			continue
		}
		r := decodeRecord(stored)
		if end, ok := o.Shards.OpenedIndex(i); ok && r.err == nil && r.Index > end {
			r.cursor = r.rewind(min(end, o.Shards.RecoveredIndex(i, r.rev)))
			putRecord(&change, prefix, i, r)
		}
	}
	return changeRecords(context.Background(), o.Store, &change)
}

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
	role := c.o.Role()
	if !r.exists() && role.Passive && !c.isPeer() {
		return cursor{Split: tail.LastSplit(), Index: index, After: index, Since: r.Start, Demotions: role.Demotions, Skipped: true}, true
	}
	if !r.exists() {
		first := cursor{Split: tail.LastSplit(), Since: r.Start, Cutoffs: tail.Cutoffs()}
		first = first.extend(index, written).withoutBefore(r.Start)
		// A replica that was loaded later, from another node, cannot distinguish new samples from the existing ones.
		if begin, ok := c.firstIndexes[i]; ok && tail.LoadedIndex() <= begin {
			first = first.rewind(begin)
		}
		return first.withGaps(c.abandonedBefore(r.Start)), true
	}
	start := r.rewind(c.o.Shards.RecoveredIndex(i, r.rev))
	// A leader does not wait for the index, because the log may have been shortened without a record of it.
	if index < start.Index && !c.o.Shards.Leads(i) {
		return cursor{}, false
	}
	if role.skips(start) {
		return start, true
	}
	if hasCrashed := r.Owner != ""; hasCrashed && !r.isBehind() {
		start.RepeatsUntil = r.Saved + c.o.ticks(takeoverTicks).Milliseconds()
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
// normally above the index anyway. They are not if an older release has shortened the log in a recovery,
// and has let it grow again.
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
