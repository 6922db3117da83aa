package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/engine/internal/splitter"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// ErrBadSplit means that a requested number of shards is invalid.
var ErrBadSplit = errors.New("invalid number of shards")

// SplitStatus describes the progress of DB.Split, as far as this node knows.
type SplitStatus struct {
	Shards int `json:"shards"` // current number
	// From and Target are the numbers of shards before and after the split in progress. Otherwise, both
	// equal Shards.
	From   int `json:"from"`
	Target int `json:"target"`
	// Doubled is the target that completes the current doubling of the shards, or the next one. It is at
	// most 1024.
	Doubled int `json:"doubled"`
	// Next is the shard that splits next. It is meaningful only if Target is above Shards.
	Next int `json:"next"`
	// SharedBytes is the size of this node's blocks and objects that still contain series of another
	// shard. Compaction rewrites them in the background. A block counts once for each shard.
	SharedBytes int64 `json:"sharedBytes"`
	// Error is the reason why this node's last attempt to split a shard failed. It is retried.
	Error string `json:"error,omitempty"`
}

// Split starts to split shards in the background, one at a time, until there are target of them. Reads and
// writes continue, and the work resumes after a restart. Splits cannot be undone, and older versions cannot
// open the data directory afterwards. See SplitStatus for the progress and for the usual target.
//
// Split is idempotent. It fails with ErrBadSplit or the errors of Committer.Commit.
func (db *DB) Split(ctx context.Context, target int) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	shards := len(db.shards())
	if target < shards || target > maxShards {
		return fmt.Errorf("%w: %d is not between the current %d and the maximum of %d", ErrBadSplit, target, shards, maxShards)
	}
	if target == shards {
		return nil
	}
	put, err := splitter.Plan{From: db.SplitStatus().From, Target: target}.Put()
	if err != nil {
		return err
	}
	db.opts.Logger.Info("splitting shards", "shards", shards, "target", target)
	return db.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{put}})
}

// CancelSplit stops a Split after the shard that is being split. The shards that exist remain in use, and
// a later Split continues from there.
func (db *DB) CancelSplit(ctx context.Context) error { return db.call(ctx, db.splitter.Cancel) }

// SplitStatus returns the progress of Split.
func (db *DB) SplitStatus() SplitStatus {
	l := db.set.Layout()
	st := SplitStatus{Shards: l.Shards, From: l.Shards, Target: l.Shards, Doubled: min(2*l.Round(), maxShards), Next: l.Parent(l.Shards)}
	if plan := db.splitter.Plan(); plan.Target > l.Shards {
		st.From, st.Target, st.Error = plan.From, plan.Target, db.splitter.Failure()
	}
	for _, s := range db.shards() {
		st.SharedBytes += s.SharedBytes()
	}
	return st
}

// ShardBytes returns the size of shard i on this node's disks and in memory, and its additional size in the
// object-store tier. i must be less than the number of shards.
//
// Server only.
func (db *DB) ShardBytes(i int) (local, tiered int64) {
	s := db.shards()[i].Stats()
	return s.LocalBytes(), s.Objects.Bytes
}

// SplitStatus is DB.SplitStatus.
func (r *Replicas) SplitStatus() SplitStatus { return r.db.SplitStatus() }

// ApplyingSplit reports whether SplitStatus already counts a shard whose split is still being applied. It is
// meaningful only on a standalone server.
//
// Server only.
func (db *DB) ApplyingSplit() bool { return db.set.LacksSplit() }

// applySplit applies a log entry for which shard.IsSplit is true. With fork, the new shard gets its
// half of the data, and forked reports that its log must be reset to the entry's index.
func (db *DB) applySplit(ctx context.Context, s *shard.Shard, payload []byte, at shard.Mark, fork bool) (p *shard.Partition, forked bool, err error) {
	if p, err = shard.ParseSplit(payload); err != nil {
		return nil, false, err
	}
	if p.Base != db.set.Base() || p.PairLabel != db.set.PairLabel {
		return nil, false, fmt.Errorf("%w: the split is for a data directory created with %d shards and the replica label %q", shard.ErrBadPayload, p.Base, p.PairLabel)
	}
	start := db.opts.Clock.Now()
	if err := db.set.Grow(p.Shards); err != nil {
		return nil, false, err
	}
	var child *shard.Shard
	if s.ID() == p.Child() { // it was lost and has started empty, so it needs only its partition
		p.Shard = s.ID()
	} else if fork && shard.Forks(payload) {
		child = db.shards()[p.Child()]
	}
	_ = db.claimSpace(s.FlushBytes()) // the split reports its own errors
	if forked, err = s.Split(ctx, p, at, child); forked {
		db.opts.Logger.Info("split a shard", "shard", p.Shard, "new_shard", p.Child(), "took", db.opts.Clock.Now().Sub(start))
	}
	return p, forked, err
}

// applyEntry applies a WAL entry outside of Raft. After a split, the log of the new shard must be made to
// continue after its manifest; see checkLogReaches.
func (db *DB) applyEntry(s *shard.Shard, index, term uint64, payload []byte) ([]shard.Result, error) {
	if !shard.IsSplit(payload) {
		return s.Apply(index, payload)
	}
	_, _, err := db.applySplit(context.Background(), s, payload, shard.Mark{Applied: index, Term: term}, true)
	return []shard.Result{{}}, err
}

// Split replaces Apply for an entry that shard.IsSplit recognizes. It also flushes the replica, with the mark
// at. With fork, it fills this node's replica of the new shard, unless that already has data. That replica
// then has the same mark, and its log continues after it; it must not be in use.
func (r *Replica) Split(ctx context.Context, payload []byte, at shard.Mark, fork bool) error {
	p, forked, err := r.db.applySplit(ctx, r.s, payload, at, fork)
	if err == nil && forked {
		err = r.db.log.Reset(wal.StreamID(p.Child()), at.Applied)
	}
	if err != nil {
		return err
	}
	applied := []wal.Entry{{Stream: r.id, Index: at.Applied, Data: payload}}
	if forked {
		applied = append(applied, wal.Entry{Stream: wal.StreamID(p.Child()), Index: at.Applied})
	}
	r.db.shipper.NoteApplied(applied...)
	return nil
}

// newSplitter is called before the metadata is opened and the Committer is set.
func (db *DB) newSplitter() *splitter.Splitter {
	return splitter.New(splitter.Env{
		Passive:       db.opts.Passive,
		Replicated:    db.opts.Replicate != nil,
		Clock:         db.opts.Clock,
		Logger:        db.opts.Logger,
		Shards:        db.set,
		Record:        func(key string) model.Record { return db.meta.Record(key) },
		WatchRecords:  func(prefix string) (<-chan struct{}, func()) { return db.meta.Watch(prefix) },
		ChangeRecords: func(ctx context.Context, c *model.RecordChange) error { return db.committer.ChangeRecords(ctx, c) },
		Leads:         db.leads,
		ProposeSplit:  db.proposeSplit,
	})
}

// proposeSplit flushes the shard first, because writes wait while the split flushes the rest.
func (db *DB) proposeSplit(ctx context.Context, i int, after model.Layout) error {
	if err := db.writable(); err != nil {
		return err
	}
	if err := db.flushShard(ctx, i); err != nil {
		return err
	}
	return db.committer.Split(ctx, i, shard.SplitPayload(after, db.set.PairLabel))
}

// addShard opens a shard that a split has created, and passes it to publish.
func (db *DB) addShard(i int, publish func(*shard.Shard)) error {
	s, err := shard.Open(db.shardOptions(i))
	if err != nil {
		return err
	}
	db.limiter.AddShard(s, func() { publish(s) })
	return nil
}
