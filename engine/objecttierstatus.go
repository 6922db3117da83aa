package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/shard/objstore"
)

// auditInterval is the time between two checks that an object exists, and firstAudit the time from
// startup to the first.
const auditInterval, firstAudit = 10 * time.Minute, 10 * time.Second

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

// status returns the status, given the totals of the shards.
func (t *objectTier) status(st *Stats) TierStatus {
	o := st.Objects
	out := TierStatus{Blocks: o.Blocks, Bytes: o.Bytes, Windows: o.Windows, Pending: o.Pending, Failures: t.failures.Load(),
		Downloading: t.db.opts.Objects.TierAfter == 0 && t.db.bucket != nil && o.Windows+o.Blocks > 0,
		Replaced:    t.replaced.Load()}
	if r := t.db.replicator; r != nil {
		out.Garbage.Held, _ = r.Garbage()
		out.Garbage.DeletedObjects, out.Garbage.DeletedBytes = r.Collector.DeletedObjects.Load(), r.Collector.DeletedBytes.Load()
	}
	for _, o := range t.objects() {
		if t.foreign(o.Key) {
			out.Foreign++
		}
	}
	out.Error = t.failure(0, len(t.db.shards()))
	return out
}

// failure describes a current failure of the store or of one of the shards in [from, to), or returns "".
func (t *objectTier) failure(from, to int) string {
	err := t.unconfigured()
	if failed := t.audit.failed.Load(); err == nil && failed != nil {
		err = *failed
	}
	for i := from; i < to; i++ {
		st := t.shard(i)
		st.mu.Lock()
		err = cmp.Or(err, st.mu.err)
		st.mu.Unlock()
	}
	if err == nil {
		return ""
	}
	return err.Error()
}

// Tier returns TierStatus.Bytes and TierStatus.Error for the local replica of one shard.
func (r *Replicas) Tier(i int) (bytes int64, failure string) {
	return r.db.shards()[i].Stats().Objects.Bytes, r.db.tier.failure(i, i+1)
}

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

func (t *objectTier) name() string { return cmp.Or(t.db.opts.Objects.Name, "the object store") }

// objects returns the objects of the local blocks that are only in the store.
func (t *objectTier) objects() (all []ObjectRef) {
	for _, s := range t.db.shards() {
		for _, b := range s.Manifest().Blocks {
			if b.Object != nil {
				all = append(all, *b.Object)
			}
		}
	}
	return all
}

// unconfigured returns an error if there are tiered blocks but no store.
func (t *objectTier) unconfigured() error {
	if t.db.bucket != nil {
		return nil
	}
	if objects := t.objects(); len(objects) > 0 {
		return fmt.Errorf("%d blocks are in an object store, but object-store.url is not set, so queries that need their raw samples fail; "+
			"set it to the bucket and prefix that contain %s", len(objects), objects[0].Key)
	}
	return nil
}

// stat verifies that an object exists, has the right size and is not archived.
func (t *objectTier) stat(ctx context.Context, o ObjectRef) error {
	ctx, cancel := context.WithTimeout(ctx, tierRequestTimeout)
	defer cancel()
	switch info, err := t.db.opts.Objects.Store.Stat(ctx, o.Key); {
	case errors.Is(err, objstore.ErrNotFound):
		return fmt.Errorf("%s does not contain %s: %w; object-store.url has probably changed, or a lifecycle rule has deleted the object", t.name(), o.Key, objstore.ErrNotFound)
	case err != nil:
		return fmt.Errorf("failed to access %s: %w", t.name(), err)
	case info.Archived:
		return fmt.Errorf("%s in %s cannot be read: %w; remove the lifecycle rule that changes its storage class, and restore the object", o.Key, t.name(), objstore.ErrArchived)
	case info.Size != o.Size:
		return fmt.Errorf("%s in %s has %d bytes instead of %d", o.Key, t.name(), info.Size, o.Size)
	}
	return nil
}

// checkBucket fails if the store has none of the first few objects that the blocks reference. New objects
// must not be uploaded to a different bucket than the existing ones.
func (t *objectTier) checkBucket(ctx context.Context) (err error) {
	objects := t.objects()
	for _, o := range objects[:min(3, len(objects))] {
		if err = t.stat(ctx, o); !errors.Is(err, objstore.ErrNotFound) {
			break
		}
	}
	return err
}

// tierAudit checks one object after another, so that a wrong bucket or a lifecycle rule is noticed before
// a query needs the data. Only objectTier.run changes it.
type tierAudit struct {
	next   int
	object ObjectRef // that was checked last
	dueAt  time.Time
	failed atomic.Pointer[error]
}

// auditNext checks the next object if that is due. It repeats a failed check every minute.
func (t *objectTier) auditNext(ctx context.Context) {
	a, now := &t.audit, t.db.opts.Clock.Now()
	if t.db.bucket == nil || now.Before(a.dueAt) {
		return
	}
	objects := t.objects()
	if len(objects) == 0 {
		a.failed.Store(nil)
		return
	}
	if a.failed.Load() == nil || !slices.Contains(objects, a.object) {
		a.object, a.next = objects[a.next%len(objects)], a.next+1
	}
	err := t.stat(ctx, a.object)
	if err == nil || ctx.Err() != nil {
		a.dueAt = now.Add(auditInterval)
		a.failed.Store(nil)
		return
	}
	t.failures.Add(1)
	if a.dueAt = now.Add(maintainTick); a.failed.Swap(&err) == nil {
		t.db.opts.Logger.Error("the object-store tier is unavailable", "err", err)
	}
}
