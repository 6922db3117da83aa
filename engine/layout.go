package engine

import (
	"context"
	"fmt"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// shards returns the open shards. The list only grows, and the returned slice never changes.
func (db *DB) shards() []*shard.Shard {
	if list := db.shardList.Load(); list != nil {
		return *list
	}
	return nil
}

func (db *DB) setShards(list []*shard.Shard) { db.shardList.Store(&list) }

// layout returns the current assignment of series to shards.
func (db *DB) layout() model.Layout {
	if n := len(db.shards()); n > 0 {
		return db.layoutOf(n)
	}
	return db.layoutOf(db.opts.Shards) // the shards are not open yet
}

func (db *DB) layoutOf(shards int) model.Layout {
	return model.Layout{Base: db.baseShards, Shards: shards}
}

// place returns the shard of the series with a key and its HashKey. The series of an HA pair are in one
// shard, so that the shard can deduplicate them.
func (db *DB) place(l model.Layout, key []byte, hash uint64) int {
	if db.pairLabel != "" {
		hash = model.PairHash(key, hash, db.pairLabel)
	}
	return l.ShardOf(hash)
}

// grow durably adds empty shards until there are count of them. The split that results in that count
// must be committed.
func (db *DB) grow(count int) error {
	if count <= len(db.shards()) {
		return nil
	}
	if count > maxShards {
		return fmt.Errorf("%w: %d shards exceed the limit of %d", model.ErrLimit, count, maxShards)
	}
	db.formatting.Lock()
	defer db.formatting.Unlock()
	list := db.shards()
	if db.filesClosed {
		return model.ErrClosed
	}
	if count <= len(list) {
		return nil
	}
	_ = db.claimSpace(0) // the writes below report their own errors
	level := max(int(db.level.Load()), LevelSplits)
	if err := db.writeFormat(db.layoutOf(count), level); err != nil {
		return db.fail(err)
	}
	db.level.Store(int32(level))
	for list = list[:len(list):len(list)]; len(list) < count; {
		s, err := shard.Open(db.shardOptions(len(list)))
		if err != nil {
			return db.fail(err)
		}
		list = append(list, s)
		db.limiter.AddShard(s, func() { db.setShards(list) })
	}
	return nil
}

// Layout returns the assignment of series to shards, as far as this node knows.
func (r *Replicas) Layout() model.Layout { return r.db.layout() }

// Grow durably records that splits have resulted in at least count shards, and adds the new shards empty.
// It has no effect before Load has returned. It is safe for concurrent use, and a failure stops the engine.
func (r *Replicas) Grow(count int) error {
	if !r.db.loaded.Load() {
		return nil
	}
	return r.db.grow(count)
}

// AdoptLayout gives an empty data directory the layout of the cluster that it is joining, which must not
// have fewer shards. Only a Committer that has not started yet may call it.
func (r *Replicas) AdoptLayout(l model.Layout) error {
	if r.db.layout() == l {
		return nil
	}
	r.db.baseShards = l.Base
	if err := r.db.writeFormat(r.db.layout(), max(r.Level(), LevelSplits)); err != nil {
		return err
	}
	return r.db.grow(l.Shards)
}

// Behind reports whether the replica lacks a split that a layout includes.
func (r *Replica) Behind(l model.Layout) bool {
	return l.Shards > l.Base && r.s.Partition().LastSplit() < l.LastSplit(r.s.ID())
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
	return db.grow(count)
}

// PairLabel returns the HA replica label that is ignored when series are assigned to shards, or ""
// if there is none.
func (r *Replicas) PairLabel() string { return r.db.pairLabel }

// AdoptPairLabel sets the HA replica label of an empty data directory to that of the cluster it is
// joining. Only a Committer that has not started yet may call it.
func (r *Replicas) AdoptPairLabel(label string) error {
	if r.db.pairLabel == label {
		return nil
	}
	r.db.opts.Logger.Info("adopting the cluster's replica-label for the data directory", "label", label, "instead_of", r.db.pairLabel)
	r.db.pairLabel = label
	return r.db.writeFormat(r.db.layout(), r.Level())
}

// loadFormat reads the FORMAT file, or writes that of a new directory.
func (db *DB) loadFormat() error {
	f, err := datadir.ReadFormat(db.opts.FS, db.dir)
	if err != nil {
		return err
	}
	if f == nil {
		db.baseShards, db.pairLabel = db.opts.Shards, db.opts.PairLabel
		return db.writeFormat(db.layout(), LevelFirst)
	}
	db.opts.Shards, db.baseShards, db.pairLabel = f.Layout.Shards, f.Layout.Base, f.PairLabel
	db.level.Store(int32(f.Level))
	if limit := db.opts.MaxLevel; limit != nil && *limit < f.Level {
		db.opts.Logger.Warn("the data directory is already above max-feature-level; the level cannot be lowered, but will not be raised further",
			"level", f.Level, "max_feature_level", *limit)
	}
	if f.PairLabel != db.opts.PairLabel && db.opts.PairLabel != "" {
		db.opts.Logger.Info("replica-label differs from the value that the data directory was created with; HA pairs are deduplicated at query time but not on disk",
			"created_with", f.PairLabel, "setting", db.opts.PairLabel)
	}
	return nil
}

func (db *DB) writeFormat(l model.Layout, level int) error {
	return datadir.Format{Layout: l, PairLabel: db.pairLabel, Level: level}.Write(db.opts.FS, db.dir)
}

// holds reports whether this node has a replica of a shard.
func (db *DB) holds(shard int) bool {
	return db.caps.holder == nil || db.caps.holder.Holds(shard) == nil
}
