package engine

import (
	"context"
	"errors"
	"time"

	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/engine/internal/tier"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// host implements the interfaces through which the internal packages use the engine.
type host struct{ *Replicas }

func newHost(db *DB) host { return host{&Replicas{db}} }

// For several packages.

func (h host) All() []*shard.Shard                             { return h.db.shards() }
func (h host) Holds(i int) bool                                { return h.db.caps.holds(i) }
func (h host) Flush(ctx context.Context, i int) error          { return h.db.flushShard(ctx, i) }
func (h host) Record(key string) model.Record                  { return h.db.meta.Record(key) }
func (h host) Failed() bool                                    { return h.db.failure.Load() != nil }
func (h host) Leads(i int) bool                                { return h.db.committer.Leads(i) }
func (h host) Time(ctx context.Context, t time.Time) time.Time { return h.db.committer.Time(ctx, t) }

func (h host) Change(ctx context.Context, c *model.RecordChange) error {
	return h.db.ChangeRecords(ctx, c)
}

func (h host) ChangeUrgently(ctx context.Context, c *model.RecordChange) error {
	if err := h.db.claimSpace(0); err != nil {
		return err
	}
	return h.db.committer.ChangeRecords(ctx, c)
}

// For package shardset.

func (h host) ClaimSpace() error      { return h.db.claimSpace(0) }
func (h host) Stop(cause error) error { return h.db.fail(cause) }

func (h host) AddShard(i int, publish func(*shard.Shard)) error {
	s, err := shard.Open(h.db.shardOptions(i))
	if err == nil {
		h.db.limiter.AddShard(s, func() { publish(s) })
	}
	return err
}

// For package splitter.

func (h host) CanSplit() bool {
	return h.db.caps.splitter != nil && !(h.db.opts.Passive && h.db.opts.Replicate != nil)
}

// ProposeSplit flushes the shard first, because writes wait while the split flushes the rest.
func (h host) ProposeSplit(ctx context.Context, i int, after model.Layout) error {
	if err := h.db.writable(); err != nil {
		return err
	}
	if err := h.db.flushShard(ctx, i); err != nil {
		return err
	}
	return h.db.caps.splitter.Split(ctx, i, shard.SplitPayload(after, h.PairLabel()))
}

func (h host) DeleteRecord(ctx context.Context, key string) error {
	return h.db.committer.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{{Key: key, Delete: true}}})
}

// For package retention.

func (h host) DedupLabel() string                          { return h.db.set.DedupLabel() }
func (h host) SetAge(a *timing.Age) error                  { return h.db.meta.SetAge(a) }
func (h host) Peers() retention.Peers                      { return h.db.caps.peers }
func (h host) RequireRulesLevel(ctx context.Context) error { return h.db.requireLevel(ctx, LevelRules) }

func (h host) LocalReader(from, to int) model.Reader {
	return &part{db: h.db, shards: h.db.shards()[from:to]}
}

func (h host) RequireLowerCutLevel(ctx context.Context) error {
	return h.db.requireLevel(ctx, LevelLowerCut)
}

func (h host) RequireDownsamplingLevel(ctx context.Context) error {
	return h.db.requireLevel(ctx, LevelVerified)
}

func (h host) BackupKeepUnknown() (unknown bool) {
	if h.db.replicator != nil {
		_, unknown = h.db.replicator.Garbage()
	}
	return unknown
}

// For package replicator.

func (h host) DirID() string             { return h.db.claim.StoreID() }
func (h host) Member() replicator.Member { return h.db.caps.member }

func (h host) PauseWrites() (resume func()) {
	h.db.applying.Lock()
	return h.db.applying.Unlock
}

func (h host) Snapshot() ([]model.Metadata, []model.Record, uint64) {
	image := h.MetaImage()
	return image.Metadata, image.Records, image.Rev
}

func (h host) Staleness(i int) time.Duration {
	if h.db.caps.staleness == nil {
		return 0
	}
	return h.db.caps.staleness.ReplicaStaleness(i)
}

func (h host) Uses(ctx context.Context) (all []replicator.Use, err error) {
	var uses []ObjectUse
	if h.db.opts.Replicate == nil && h.db.caps.objectUser == nil {
		uses = h.ObjectUses(func(int) bool { return true })
	} else if h.db.caps.objectUser == nil {
		return nil, errors.New("the Committer does not implement ObjectUser")
	} else if uses, err = h.db.caps.objectUser.ObjectUses(ctx); err != nil {
		return nil, err
	}
	for _, use := range uses {
		all = append(all, replicator.Use(use))
	}
	return all, nil
}

func (h host) failpoint(name string) {
	if h.db.opts.Failpoint != nil {
		h.db.opts.Failpoint(name)
	}
}

// For package tier.

func (h host) Confirmer() tier.Confirmer { return h.db.caps.tier }

func (h host) RequireTierLevel(ctx context.Context) error {
	return h.db.requireLevel(ctx, LevelObjects)
}

func (h host) Commit(ctx context.Context, i int, encoded [][]byte) error {
	if err := h.db.claimSpace(0); err != nil {
		return err
	}
	var ops []Op
	for _, b := range encoded {
		ops = append(ops, Op{Shard: i, Bytes: b})
	}
	return h.db.committer.Commit(ctx, ops)
}
