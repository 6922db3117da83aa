package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/clock"
)

// ErrBadSplit means that a requested number of shards is invalid.
var ErrBadSplit = errors.New("invalid number of shards")

const (
	// splitRecord is the key of the splitPlan. Like the cluster map, it is not part of a backup.
	splitRecord = replicator.ClusterPrefix + "split"
	// splitPause is the time between two splits, in which writes catch up. It also applies after a failure.
	splitPause = 200 * time.Millisecond
)

// splitPlan is the request to split shards. It remains after it has been carried out.
type splitPlan struct {
	From   int `json:"from"`
	Target int `json:"target"`
}

// Splitter is an optional interface of a Committer. Without it, shards cannot be split.
type Splitter interface {
	// Split commits a payload as a log entry of its own, in a shard that this node leads. It fails like
	// Committer.Commit. Every replica must apply the entry with Replica.Split.
	Split(ctx context.Context, shard int, payload []byte) error
}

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
func (db *DB) Split(ctx context.Context, target int) error {
	shards := len(db.shards())
	if target < shards || target > maxShards {
		return fmt.Errorf("%w: %d is not between the current %d and the maximum of %d", ErrBadSplit, target, shards, maxShards)
	}
	if target == shards {
		return nil
	}
	if db.caps.splitter == nil {
		return fmt.Errorf("%w: the Committer does not implement Splitter", model.ErrUnavailable)
	}
	if err := db.requireLevel(ctx, LevelSplits); err != nil {
		return err
	}
	value, err := json.Marshal(splitPlan{From: db.SplitStatus().From, Target: target})
	if err != nil {
		return err
	}
	db.opts.Logger.Info("splitting shards", "shards", shards, "target", target)
	return db.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{{Key: splitRecord, Value: value}}})
}

// CancelSplit stops a Split after the shard that is being split. The shards that exist remain in use, and
// a later Split continues from there.
func (db *DB) CancelSplit(ctx context.Context) error {
	db.splitting.Lock() // openShards relies on the plan while the WAL has a split to replay
	defer db.splitting.Unlock()
	db.splitErr.Store(nil)
	return db.committer.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{{Key: splitRecord, Delete: true}}})
}

// SplitStatus returns the progress of Split.
func (db *DB) SplitStatus() SplitStatus {
	l := db.set.Layout()
	st := SplitStatus{Shards: l.Shards, From: l.Shards, Target: l.Shards, Doubled: min(2*l.Round(), maxShards), Next: l.Parent(l.Shards)}
	if plan := db.splitPlan(); plan.Target > l.Shards {
		st.From, st.Target = plan.From, plan.Target
		if err := db.splitErr.Load(); err != nil {
			st.Error = *err
		}
	}
	for _, s := range db.shards() {
		st.SharedBytes += s.SharedBytes()
	}
	return st
}

// ShardBytes returns the size of shard i on this node's disks and in memory, and its additional size in the
// object-store tier. i must be less than the number of shards.
func (db *DB) ShardBytes(i int) (local, tiered int64) {
	s := db.shards()[i].Stats()
	return localBytes(&s), s.Objects.Bytes
}

func localBytes(s *shard.Stats) int64 {
	n := s.HeadBytes
	for _, b := range s.BlockBytes {
		n += b
	}
	return n
}

// SplitStatus is DB.SplitStatus.
func (r *Replicas) SplitStatus() SplitStatus { return r.db.SplitStatus() }

func (db *DB) splitPlan() (plan splitPlan) {
	for _, r := range db.meta.Records(splitRecord) {
		if r.Key == splitRecord && json.Unmarshal(r.Value, &plan) != nil {
			return splitPlan{}
		}
	}
	return plan
}

// ApplyingSplit reports whether SplitStatus already counts a shard whose split is still being applied. It is
// meaningful only on a standalone server.
func (db *DB) ApplyingSplit() bool { return db.set.LacksSplit() }

// repeatLostSplits completes the splits of a standalone server whose log entries Recover could not read.
// It must precede all writes, because a split fills only an empty shard.
func (db *DB) repeatLostSplits() (err error) {
	for pending := true; pending && err == nil && db.set.LacksSplit(); {
		pending, err = db.splitNext(context.Background())
	}
	return err
}

// runSplits is the goroutine that proposes the splits of the shards that this node leads.
func (db *DB) runSplits(ctx context.Context) {
	changed, stop := db.meta.Watch(replicator.ClusterPrefix)
	defer stop()
	for {
		pending, err := db.splitNext(ctx)
		if err == nil {
			db.splitErr.Store(nil)
		} else if text := err.Error(); ctx.Err() == nil && db.splitErr.Swap(&text) == nil {
			db.opts.Logger.Warn("failed to split a shard; retrying", "err", err)
		}
		if !pending {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return
			}
		}
		if !clock.Sleep(ctx, db.opts.Clock, splitPause) {
			return
		}
	}
}

// splitNext proposes at most one split, and reports whether any may still be due. Besides the next split of
// the plan, that includes an earlier one that a shard has lost in a disaster recovery.
func (db *DB) splitNext(ctx context.Context) (pending bool, _ error) {
	if db.caps.splitter == nil || db.opts.Passive && db.opts.Replicate != nil {
		return false, nil
	}
	db.splitting.Lock()
	defer db.splitting.Unlock()
	shards := db.shards()
	l, last := db.set.LayoutOf(len(shards)), len(shards)-1
	if !db.opts.Passive && db.splitPlan().Target > l.Shards {
		pending, last = true, l.Shards
	}
	for child := l.Base; child <= last; child++ {
		for _, i := range []int{l.Parent(child), child} {
			if i >= l.Shards || shards[i].Partition().LastSplit() > child {
				continue
			}
			if db.committer.Leads(i) {
				return true, db.proposeSplit(ctx, i, db.set.LayoutOf(child+1))
			}
			pending = pending || shards[i].Applied() > 0 // otherwise, this node has no replica
		}
	}
	return pending, nil
}

// proposeSplit flushes the shard first, because writes wait while the split flushes the rest.
func (db *DB) proposeSplit(ctx context.Context, i int, after model.Layout) error {
	err := db.writable()
	if err == nil {
		err = db.flushShard(ctx, i)
	}
	if err == nil {
		err = db.caps.splitter.Split(ctx, i, shard.SplitPayload(after, db.set.PairLabel))
	}
	if err != nil {
		return fmt.Errorf("shard %d: %w", i, err)
	}
	return nil
}

// applySplit applies a log entry for which shard.IsSplit is true. With fork, the new shard gets its
// half of the data, and forked reports that its log must be reset to the entry's index.
func (db *DB) applySplit(ctx context.Context, s *shard.Shard, payload []byte, at Mark, fork bool) (p *Partition, forked bool, err error) {
	if p, err = shard.ParseSplit(payload); err != nil {
		return nil, false, err
	}
	if p.Base != db.set.Base || p.PairLabel != db.set.PairLabel {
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
func (db *DB) applyEntry(s *shard.Shard, index, term uint64, payload []byte) ([]Result, error) {
	if !shard.IsSplit(payload) {
		return s.Apply(index, payload)
	}
	_, _, err := db.applySplit(context.Background(), s, payload, Mark{Applied: index, Term: term}, true)
	return []Result{{}}, err
}

// Partition describes the series of a shard after a split.
type Partition = shard.Partition

// ParseSplit returns the partition of the shard after a log entry, or nil if the entry is not a split.
func ParseSplit(payload []byte) (*Partition, error) {
	if !shard.IsSplit(payload) {
		return nil, nil
	}
	return shard.ParseSplit(payload)
}

// WithoutFork returns a split that does not fill the new shard, because that already exists independently.
func WithoutFork(split []byte) []byte { return shard.WithoutFork(split) }

// Forks reports whether a split that ParseSplit has accepted fills the new shard.
func Forks(split []byte) bool { return shard.Forks(split) }

// OfferedPartition returns the partition of the replica that made an offer, or nil if it has none.
func OfferedPartition(data []byte) (*Partition, error) { return shard.OfferedPartition(data) }

// Split replaces Apply for an entry that ParseSplit recognizes. It also flushes the replica, with the mark
// at. With fork, it fills this node's replica of the new shard, unless that already has data. That replica
// then has the same mark, and its log continues after it; it must not be in use.
func (r *Replica) Split(ctx context.Context, payload []byte, at Mark, fork bool) error {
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
