package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// shards returns the open shards. The list only grows, and the returned slice never changes.
func (db *DB) shards() []*shard.Shard { return db.set.All() }

// Layout returns the assignment of series to shards, as far as this node knows.
func (r *Replicas) Layout() model.Layout { return r.db.set.Layout() }

// Grow durably records that splits have resulted in at least count shards, and adds the new shards empty.
// It has no effect before Load has returned. It is safe for concurrent use, and a failure stops the engine.
func (r *Replicas) Grow(count int) error {
	if !r.db.loaded.Load() {
		return nil
	}
	return r.db.set.Grow(count)
}

// AdoptLayout gives an empty data directory the HA replica label and the layout of the cluster that it is joining, which
// must not have fewer shards. Only a Committer that has not started yet may call it.
func (r *Replicas) AdoptLayout(l model.Layout, pairLabel string) error {
	set := r.db.set
	if set.PairLabel != pairLabel {
		r.db.opts.Logger.Info("adopting the cluster's replica-label for the data directory", "label", pairLabel, "instead_of", set.PairLabel)
		set.PairLabel = pairLabel
		if err := set.WriteFormat(set.Layout(), set.Level()); err != nil {
			return err
		}
	}

	if set.Layout() == l {
		return nil
	}
	set.SetBase(l.Base)
	if err := set.WriteFormat(set.Layout(), set.Level()); err != nil {
		return err
	}
	return set.Grow(l.Shards)
}

// RaiseBaseShards changes an empty data directory as if it had been created with count shards. It has no effect if the
// directory has that many already. Only a Committer that has not started yet may call it.
func (r *Replicas) RaiseBaseShards(count int) error { return r.db.set.RaiseBase(count) }

// LowerBaseShards is like RaiseBaseShards, for a count from 1 to the current number of shards.
func (r *Replicas) LowerBaseShards(count int) error {
	if count < 1 || count > r.Len() {
		return fmt.Errorf("%w: %d is not between 1 and the current %d", ErrBadSplit, count, r.Len())
	}

	// Another number of shards would lose these samples, or place their series in the wrong shard.
	hasData := func(s *shard.Shard) bool { return s.Manifest().Applied > 0 || r.db.log.Last(wal.StreamID(s.ID())) > 0 }
	if slices.ContainsFunc(r.db.shards(), hasData) {
		return fmt.Errorf("%w: the data directory is not empty", ErrBadSplit)
	}
	return r.db.set.LowerBase(count, r.db.removeShard)
}

// removeShard closes an empty shard and deletes its directories.
func (db *DB) removeShard(s *shard.Shard) error {
	errs := []error{s.Close()}
	o := db.opts.dirs().ShardDirs(db.dir, s.ID())
	for _, dir := range []string{o.Dir, o.WarmDir, o.ColdDir} {
		if dir != "" {
			errs = append(errs, vfs.RemoveAll(o.FS, dir))
		}
	}
	return errors.Join(errs...)
}

// commitEverywhere commits an operation in every shard, including those that a concurrent split creates.
func (db *DB) commitEverywhere(ctx context.Context, op []byte) error {
	for done := 0; done < len(db.shards()); {
		ops := make([]Op, len(db.shards())-done)
		for i := range ops {
			ops[i] = Op{Shard: done + i, Bytes: op}
		}
		if err := db.commitOps(ctx, ops); err != nil {
			return err
		}
		done += len(ops)
	}
	return nil
}

// commitOps commits operations, and adds the shards of any splits that their results report.
func (db *DB) commitOps(ctx context.Context, ops []Op) error {
	if err := db.committer.Commit(ctx, ops); err != nil {
		return err
	}
	count := 0
	for i := range ops {
		count = max(count, ops[i].Result.Shards)
	}
	return db.set.Grow(count)
}

// PairLabel returns the HA replica label that is ignored when series are assigned to shards, or ""
// if there is none.
func (r *Replicas) PairLabel() string { return r.db.set.PairLabel }
