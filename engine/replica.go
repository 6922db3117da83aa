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

// Replicas gives a replicated Committer access to the WAL and to this node's replica of each shard.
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

// Shard returns the replica of shard i.
func (r *Replicas) Shard(i int) *Replica {
	return &Replica{db: r.db, s: r.db.shards()[i], id: wal.StreamID(i)}
}

// Fail stops the engine permanently, as a failed fsync does.
func (r *Replicas) Fail(err error) { _ = r.db.fail(err) }

// ReadOnly reports whether the disk is nearly full.
func (r *Replicas) ReadOnly() bool { return r.db.disk.ReadOnly() }

// SpareBytes returns the disk space of the data directory above Options.MinFreeBytes, as of the last
// check. It is unlimited if free space is not checked.
func (r *Replicas) SpareBytes() int64 { return r.db.disk.Spare() }

// Now returns the current time on this node's clock.
func (r *Replicas) Now() time.Time { return r.db.opts.Clock.Now() }

// SetWriteClock replaces the clock by which writes reject samples that have expired or exceed Options.MaxFuture.
// Senders do not retry those, so a node whose own clock is wrong must use that of its cluster.
func (r *Replicas) SetWriteClock(now func() time.Time) { r.db.writeClock.Store(&now) }

// TolerateLowDisk sets a function that is called for each Append while the disk is nearly full. If it returns true,
// Append may use half of Options.MinFreeBytes, as replication does.
//
// Cluster only.
func (r *Replicas) TolerateLowDisk(tolerate func() bool) { r.db.tolerateLowDisk.Store(&tolerate) }

// ScrubRate returns Options.ScrubRate.
func (r *Replicas) ScrubRate() int64 { return r.db.opts.ScrubRate }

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

// Reader returns a reader of the local replicas of the given shards.
func (r *Replicas) Reader(shards []int) model.Reader { return r.ReaderOf(model.Layout{}, shards) }

// ReaderOf is like Reader, but a read fails with ErrSplit or ErrNotSplit unless each shard has the series
// that it has in a layout.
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

// Replica is this node's copy of one shard.
//
// Cluster only.
type Replica struct {
	db *DB
	s  *shard.Shard
	id wal.StreamID
}

// ErrSuperseded is returned by Persist if Install has replaced the replica's state since Freeze.
//
// Cluster only.
var ErrSuperseded = shard.ErrSuperseded

// These types describe a flush in two steps; see Replica.Freeze and Replica.Persist.
//
// Cluster only.
type (
	FrozenHead = shard.FrozenHead
	Mark       = shard.Mark
	Manifest   = shard.Manifest
	TermStart  = shard.TermStart
)

// Apply applies one committed log entry. It must be called from one goroutine, once per entry, in
// index order. See Split for an exception.
func (r *Replica) Apply(index uint64, payload []byte) ([]Result, error) {
	results, err := r.s.Apply(index, payload)
	if err == nil {
		r.db.shipper.NoteApplied(wal.Entry{Stream: r.id, Index: index, Data: payload})
	}
	return results, err
}

// Translate returns a write operation with the numbers of active series in place of their labels. It does not
// modify op. The result is valid only in this shard's log, after the entries that the replica has applied.
func (r *Replica) Translate(op []byte) []byte { return r.s.Translate(op) }

// Freeze quickly takes a checkpoint of the head at the last applied entry. The caller must then
// call Persist or Unfreeze.
func (r *Replica) Freeze() *FrozenHead { return r.s.Freeze() }

// Unfreeze returns the data of a checkpoint to the head.
func (r *Replica) Unfreeze(c *FrozenHead) { r.s.Unfreeze(c) }

// Persist writes a checkpoint to blocks, and a manifest that records m.
func (r *Replica) Persist(ctx context.Context, c *FrozenHead, m Mark) error {
	return r.s.Persist(ctx, c, m)
}

// Sound reports whether the replica has no block that is known to be corrupt.
func (r *Replica) Sound() bool { return r.s.Sound() }

// Offer is a snapshot of a replica's durable state that another replica can install. See Install.
//
// Cluster only.
type Offer = shard.Offer

// OfferedTerms returns the Mark.Terms that are stored in an offer's data.
//
// Cluster only.
func OfferedTerms(data []byte) ([]TermStart, error) { return shard.OfferedTerms(data) }

// Fetch reads part of another replica's block. See Install.
//
// Cluster only.
type Fetch = shard.Fetch

// Applied returns the last entry that was applied.
func (r *Replica) Applied() uint64 { return r.s.Applied() }

// Offer returns a snapshot of the durable state. The caller must release it.
func (r *Replica) Offer(ctx context.Context) (*Offer, error) { return r.s.Offer(ctx) }

// OfferSound is like Offer, for use with Repair. It includes only the names of corrupt blocks.
func (r *Replica) OfferSound(ctx context.Context) (*Offer, error) { return r.s.OfferSound(ctx) }

// ReadBlock appends part of a block to dst. The block must belong to an offer that has not been
// released.
func (r *Replica) ReadBlock(dst []byte, name string, off int64, n int) ([]byte, error) {
	return r.s.ReadBlock(dst, name, off, n)
}

// Install replaces this replica's state with another replica's offer. Its log continues after m.
// It fails with ErrNoSpace if the offer does not fit on the disk; see CheckInstall.
func (r *Replica) Install(ctx context.Context, data []byte, m Mark, fetch shard.Fetch) error {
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

// BeginHashOf quickly takes a snapshot of the samples in a time range (milliseconds, inclusive). The caller must call
// finish once to hash it. If that will be delayed, call take soon.
func (r *Replica) BeginHashOf(minT, maxT int64) (take func(context.Context) error, finish func(context.Context) (index, sum uint64, err error)) {
	return r.s.BeginHashOf(minT, maxT)
}

// Wipe makes the replica empty and deletes its files. The caller resets the log.
func (r *Replica) Wipe(ctx context.Context) error { return r.s.Wipe(ctx) }

// Bytes returns the size of the replica on disk and in memory.
func (r *Replica) Bytes() int64 {
	s := r.s.Stats()
	return localBytes(&s)
}

// Manifest returns the durable state. The caller must not modify the data it refers to.
func (r *Replica) Manifest() Manifest { return r.s.Manifest() }

// JoinPayload appends an operation to the payload of a log entry. Start with a nil payload.
//
// Cluster only.
func JoinPayload(dst []byte, op []byte) []byte {
	if len(dst) == 0 {
		dst = shard.PayloadHeader(dst)
	}
	return append(dst, op...)
}

// Admit validates an operation from another node; see package shard. Series that it removes from
// the operation are identified by position, as in a Refusal.
//
// Cluster only.
func Admit(op []byte) (admitted []byte, refused []int) { return shard.Admit(op) }

// Evicts reports whether an operation invalidates series numbers that Replica.Translate may return.
//
// Cluster only.
func Evicts(op []byte) bool { return shard.Evicts(op) }

// AdmitMetadata is like Admit, for a JSON-encoded operation of the metadata group.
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

// AppendHistogram encodes a histogram in the format of a shard's log, without its timestamps.
//
// Cluster only.
func AppendHistogram(dst []byte, h *model.HistogramSample) []byte {
	return shard.AppendHistogram(dst, h)
}

// DecodeHistogram is the inverse of AppendHistogram, for a sample at t with the start time st.
//
// Cluster only.
func DecodeHistogram(b []byte, t, st int64) (model.HistogramSample, error) {
	return shard.DecodeHistogram(b, t, st)
}
