package engine

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/shard"
)

// MaintainTier runs the work of the object-store tier that is due. It uploads old blocks of the shards
// that this node leads, and replaces local blocks with uploaded ones. If Objects.TierAfter is 0, it
// downloads them instead. The engine calls it in the background. Tests and tools may also call it.
func (db *DB) MaintainTier(ctx context.Context) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	var errs []error
	for i := range db.shards() {
		errs = append(errs, db.tier.Maintain(ctx, i))
	}
	return errors.Join(errs...)
}

// VerifyObject returns nil if the local replica of a shard has the same samples for an open seal as an
// object that another replica has uploaded, and can access the object. It must have applied the seal.
func (r *Replicas) VerifyObject(ctx context.Context, i int, seal uint64, o shard.ObjectRef) error {
	return r.db.tier.VerifyObject(ctx, i, seal, o)
}

// UsesTier returns an error if the tier is enabled on this node, or if the local replica of a shard has
// blocks that are only in the object store.
func (r *Replicas) UsesTier(i int) error { return r.db.tier.Uses(i) }

// TierStatus describes the object-store tier on one node.
type TierStatus struct {
	// Blocks and Bytes count the blocks whose samples are only in the object store.
	Blocks int   `json:"blocks"`
	Bytes  int64 `json:"bytes"`
	// Windows counts the time windows of each shard that are in the object store, even if this node has
	// downloaded them. When it is 0, no replica of this node's shards needs the tier.
	Windows int `json:"windows"`
	// Pending counts the windows for which this node still has its own blocks instead of the object.
	Pending int `json:"pending"`
	// Foreign counts the Blocks whose objects have not been copied from an earlier store ID yet.
	Foreign int `json:"foreign"`
	// Downloading reports that the tier is turned off, but still has Windows.
	Downloading bool `json:"downloading"`
	// Failures counts the failed attempts to move a block or to find an object.
	Failures int64 `json:"failures"`
	// Error describes a current failure, or is empty.
	Error string `json:"error,omitempty"`
	// Replaced counts the windows whose missing object this node has replaced with a later version since it started.
	Replaced int64 `json:"replaced"`
	// Garbage also covers the objects of the continuous backup.
	Garbage GarbageStatus `json:"garbage"`
}

// tierStatus returns the status of the tier, given the totals of the shards.
func (db *DB) tierStatus(st *Stats) TierStatus {
	o, t := st.Objects, db.tier
	out := TierStatus{Blocks: o.Blocks, Bytes: o.Bytes, Windows: o.Windows, Pending: o.Pending, Failures: t.Failures.Load(),
		Downloading: db.opts.Objects.TierAfter == 0 && db.bucket != nil && o.Windows+o.Blocks > 0,
		Replaced:    t.Replaced.Load()}
	if r := db.replicator; r != nil {
		out.Garbage.Held, _ = r.Garbage()
		out.Garbage.DeletedObjects, out.Garbage.DeletedBytes = r.Collector.DeletedObjects.Load(), r.Collector.DeletedBytes.Load()
	}
	for _, o := range t.Objects() {
		if t.Foreign(o.Key) {
			out.Foreign++
		}
	}
	out.Error = t.Failure(0, len(db.shards()))
	return out
}

// TierFailure returns TierStatus.Error for the local replica of one shard.
func (r *Replicas) TierFailure(i int) string { return r.db.tier.Failure(i, i+1) }

func tierFigures() []figure {
	g := prometheus.GaugeValue
	return []figure{
		{"strandline_object_tier_blocks", "Number of this node's blocks whose samples are only in the object store.", g, func(s *Stats) float64 { return float64(s.Tier.Blocks) }},
		{"strandline_object_tier_bytes", "Size of this node's blocks whose samples are only in the object store, in bytes. Replicas share these objects.", g, func(s *Stats) float64 { return float64(s.Tier.Bytes) }},
		{"strandline_object_tier_windows", "Number of time windows of this node's shards that are in the object store, including those that this node has downloaded.", g, func(s *Stats) float64 { return float64(s.Tier.Windows) }},
		{"strandline_object_tier_pending_windows", "Number of time windows that are in the object store, but for which this node still has its own blocks.", g, func(s *Stats) float64 { return float64(s.Tier.Pending) }},
		{"strandline_object_tier_foreign_blocks", "Number of this node's blocks whose objects have not been copied from an earlier store ID yet.", g, func(s *Stats) float64 { return float64(s.Tier.Foreign) }},
		{"strandline_object_tier_failures_total", "Total number of failed attempts to move a block to or from the object store, or to find an object.", prometheus.CounterValue, func(s *Stats) float64 { return float64(s.Tier.Failures) }},
		{"strandline_object_store_gc_deleted_objects_total", "Total number of unused backup and tier objects that this node has deleted from the object store.", prometheus.CounterValue, func(s *Stats) float64 { return float64(s.Tier.Garbage.DeletedObjects) }},
		{"strandline_object_store_gc_deleted_bytes_total", "Total size of the unused objects that this node has deleted from the object store, in bytes.", prometheus.CounterValue, func(s *Stats) float64 { return float64(s.Tier.Garbage.DeletedBytes) }},
		{"strandline_object_store_gc_held_bytes", "Size of the unused objects whose deletion is delayed because another copy of the data directory may need them, in bytes.", g, func(s *Stats) float64 { return float64(s.Tier.Garbage.Held.Bytes) }},
		{"strandline_object_tier_failing", "Whether the object-store tier has an unresolved error (1) or not (0).", g, func(s *Stats) float64 {
			if s.Tier.Error != "" {
				return 1
			}
			return 0
		}},
	}
}

// tierPurgeWait is how long Purge waits for other nodes to replace a shard's objects.
const tierPurgeWait = 5 * time.Minute
