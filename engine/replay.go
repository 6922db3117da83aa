package engine

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal"
)

// replayRun is some log entries on their way to their shard.
type replayRun struct {
	data    []byte // of all, one after another
	entries []replayEntry
}

type replayEntry struct {
	index, term uint64
	size        int
}

// replayBytes is about how much a run holds, so that a core stays with one shard for a while.
const replayBytes = 128 << 10

// apply applies the entries, and empties the run.
func (r *replayRun) apply(db *DB, s *shard.Shard) error {
	rest := r.data
	for _, e := range r.entries {
		if _, err := db.applyEntry(s, e.index, e.term, rest[:e.size]); err != nil {
			return fmt.Errorf("failed to replay shard %d, entry %d: %w", s.ID(), e.index, err)
		}
		rest = rest[e.size:]
	}
	r.data, r.entries = r.data[:0], r.entries[:0]
	return nil
}

// shardReplay is the replay of one shard. Its runs go round: one is filled while others are applied.
type shardReplay struct {
	from        uint64
	filling     *replayRun
	full, empty chan *replayRun
}

func newShardReplay(from uint64) *shardReplay {
	const runs = 3
	r := &shardReplay{from: from, filling: &replayRun{}, full: make(chan *replayRun, runs), empty: make(chan *replayRun, runs)}
	for range runs - 1 {
		r.empty <- &replayRun{}
	}
	return r
}

func (r *shardReplay) add(ctx context.Context, e *wal.Entry) error {
	if len(r.filling.data) >= replayBytes {
		select {
		case next := <-r.empty:
			r.full <- r.filling
			r.filling = next
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	r.filling.data = append(r.filling.data, e.Data...)
	r.filling.entries = append(r.filling.entries, replayEntry{e.Index, e.Term, len(e.Data)})
	return nil
}

// end says that nothing more is added.
func (r *shardReplay) end() {
	r.full <- r.filling
	close(r.full)
}

func (r *shardReplay) applyAll(db *DB, s *shard.Shard) error {
	for run := range r.full {
		if err := run.apply(db, s); err != nil {
			return err
		}
		r.empty <- run
	}
	return nil
}

// replay applies the log above what each shard has, shards in parallel. Entries that skip,
// if there is one, tells of are none of the engine's.
func (db *DB) replay(skip func(data []byte) bool) error {
	start := db.opts.Clock.Now()
	g, ctx := errgroup.WithContext(context.Background())
	open := db.shards() // a shard that a split adds has no entries yet
	shards := make([]*shardReplay, len(open))
	for i, s := range open {
		shards[i] = newShardReplay(s.Applied() + 1)
		g.Go(func() error { return shards[i].applyAll(db, s) })
	}
	from := func(s wal.StreamID) uint64 {
		if int(s) >= len(shards) {
			return math.MaxUint64 // not a shard's
		}
		return shards[s].from
	}
	n := 0
	err := db.log.Replay(from, func(e *wal.Entry) error {
		if e.Type != 0 || skip != nil && skip(e.Data) { // Raft's own, or the cluster's
			return nil
		}
		n++
		return shards[e.Stream].add(ctx, e)
	})
	for _, r := range shards {
		r.end()
	}
	if err = cmp.Or(g.Wait(), err); err != nil {
		return err
	}
	db.opts.Logger.Info("WAL replay completed", "entries", n, "took", db.opts.Clock.Now().Sub(start))
	return nil
}
