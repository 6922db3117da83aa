package engine

import (
	"context"
	"encoding/json"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal"
)

// Replicas gives a replicated Committer access to the WAL, the metadata and this node's replica of each shard.
// Options.Replicate receives it. Its methods are safe for concurrent use, except those that only a Committer that has
// not started yet may call.
//
// Cluster only.
type Replicas struct{ db *DB }

// Load loads the shards if they are not loaded yet; see Options.Replicate. No shard may be
// used before Load returns. If others is not nil, it commits the writes that arrive until the
// engine is open. These writes identify series by their labels, so they need no local replica.
func (r *Replicas) Load(others Committer) error {
	db := r.db
	if db.loaded.Load() {
		return nil
	}
	if db.early != nil && others != nil {
		db.early.begin(db, db.forwardTo(others))
	}
	return db.loadShards(make([]error, len(db.shards())))
}

// Log returns the WAL. Stream i belongs to shard i.
func (r *Replicas) Log() *wal.Log { return r.db.log }

// Len returns the number of shards, which a split increases.
func (r *Replicas) Len() int { return len(r.db.shards()) }

// LocalShard is the data of a local replica.
//
// Cluster only.
type LocalShard struct {
	*shard.Shard
	// These hide the methods that Replica also has, because calling them on the shard would bypass the WAL, the
	// continuous backup or the disk limits.
	Apply, Install, Repair, Hash, Split struct{}
}

// Shard returns the data of the local replica of shard i.
func (r *Replicas) Shard(i int) LocalShard { return LocalShard{Shard: r.db.shards()[i]} }

// Replica returns the operations on shard i that also involve the engine.
func (r *Replicas) Replica(i int) *Replica {
	return &Replica{db: r.db, s: r.db.shards()[i], id: wal.StreamID(i)}
}

// Fail stops the engine permanently, as a failed fsync does.
func (r *Replicas) Fail(err error) { _ = r.db.fail(err) }

// Options returns the engine's options with their defaults, such as its Clock and Jobs. The caller must not modify them.
func (r *Replicas) Options() *Options { return &r.db.opts }

// SetWritePolicy makes Append follow the state of the cluster. Both functions are called concurrently.
//
// now replaces the clock by which writes reject samples that have expired or exceed Options.MaxFuture. Senders do not
// retry those, so a node whose own clock is wrong must use that of its cluster.
//
// tolerateLowDisk is called for each Append while the disk is nearly full. If it returns true, Append may use half of
// Options.MinFreeBytes, as replication does.
func (r *Replicas) SetWritePolicy(now func() time.Time, tolerateLowDisk func() bool) {
	r.db.writeClock.Store(&now)
	r.db.tolerateLowDisk.Store(&tolerateLowDisk)
}

// Damaged returns a channel that receives each corrupt block once, when it is detected.
func (r *Replicas) Damaged() <-chan Damage { return r.db.corrupt }

// StoreMetadata durably stores the metric metadata of a log entry. It skips metadata that is
// already stored, and metadata whose name is too long for any version to store, which older logs
// may contain.
func (r *Replicas) StoreMetadata(mds []model.Metadata) error {
	fresh := r.db.meta.Changed(mds, func(_ int, md *model.Metadata) error {
		err := md.CheckName()
		if err != nil {
			r.db.metadataRefused.Add(1)
			r.db.opts.Logger.Error("skipped invalid metric metadata in the WAL", "metric", md.Metric[:64]+"...", "err", err)
		}
		return err
	})
	if len(fresh) == 0 {
		return nil
	}
	return r.db.meta.PutMetadata(fresh)
}

// ReaderOf returns a reader of the local replicas of the given shards. A read fails with ErrSplit or ErrNotSplit
// unless each shard has the series that it has in a layout. The zero Layout disables that check.
func (r *Replicas) ReaderOf(l model.Layout, shards []int) model.Reader {
	p := &part{db: r.db, layout: l}
	for _, i := range shards {
		p.shards = append(p.shards, r.db.shards()[i])
	}
	return p
}

// Subscribe is like DB.Subscribe, for the local replicas of the given shards.
func (r *Replicas) Subscribe(ctx context.Context, shards []int, req *model.FeedRequest) (model.Feed, error) {
	f, err := r.db.feeds.SubscribeTo(ctx, shards, req)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Replica has the operations on this node's copy of one shard that also involve the WAL, the continuous backup, the
// disk limits or the registry of jobs. Replicas.Shard provides all others.
//
// Cluster only.
type Replica struct {
	db *DB
	s  *shard.Shard
	id wal.StreamID
}

// Apply applies one committed log entry. It must be called from one goroutine, once per entry, in
// index order. See Split for an exception.
func (r *Replica) Apply(index uint64, payload []byte) ([]shard.Result, error) {
	results, err := r.s.Apply(index, payload)
	if err == nil {
		r.db.shipper.NoteApplied(wal.Entry{Stream: r.id, Index: index, Data: payload})
	}
	return results, err
}

// Install replaces this replica's state with another replica's offer. Its log continues after m.
// It fails with ErrNoSpace if the offer does not fit on the disk; see CheckInstall.
func (r *Replica) Install(ctx context.Context, data []byte, m shard.Mark, fetch shard.Fetch) error {
	release, err := r.reserveInstall(ctx, data)
	if err != nil {
		return err
	}
	defer release()
	err = r.db.opts.Jobs.Run(ctx, budget.JobSnapshotInstall, int(r.id), func(ctx context.Context) error {
		return r.s.Install(ctx, data, m, r.whileSpaceLasts(fetch))
	})
	if err != nil {
		return err
	}
	r.db.shipper.NoteReached(int(r.id), m.Applied)
	return r.db.log.Reset(r.id, m.Applied)
}

// Repair replaces a corrupt block with blocks from another replica's offer.
func (r *Replica) Repair(ctx context.Context, block string, data []byte, fetch shard.Fetch) error {
	return r.db.opts.Jobs.Run(ctx, budget.JobRepair, int(r.id), func(ctx context.Context) error {
		return r.s.Repair(ctx, block, data, r.whileSpaceLasts(fetch))
	})
}

// Hash returns a hash of all of the replica's data, and the index of the last applied entry.
func (r *Replica) Hash(ctx context.Context) (index, sum uint64, err error) {
	err = r.db.opts.Jobs.Run(budget.OnRequest(ctx), budget.JobHash, int(r.id), func(ctx context.Context) (err error) {
		index, sum, err = r.s.Hash(ctx)
		return err
	})
	return index, sum, err
}

// AdmitMetadata is like shard.Admit, for a JSON-encoded operation of the metadata group.
//
// Cluster only.
func AdmitMetadata(op []byte) (admitted []byte, refused []int) {
	var mds []model.Metadata
	if len(op) <= model.MaxMetricName || op[0] != '[' || json.Unmarshal(op, &mds) != nil {
		return op, nil
	}
	kept := []model.Metadata{}
	for i := range mds {
		if mds[i].CheckName() != nil {
			refused = append(refused, i)
		} else {
			kept = append(kept, mds[i])
		}
	}
	if refused == nil {
		return op, nil
	}
	admitted, err := json.Marshal(kept)
	if err != nil { // never: it was JSON
		return op, nil
	}
	return admitted, refused
}
