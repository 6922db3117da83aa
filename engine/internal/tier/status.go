package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/shard/objstore"

	"github.com/strandline-db/strandline/shard"
)

// auditInterval is the time between two checks that an object exists, and FirstAudit the time from
// startup to the first.
const auditInterval, FirstAudit = 10 * time.Minute, 10 * time.Second

// Failure describes a current failure of the store or of one of the shards in [from, to), or returns "".
func (t *Tier) Failure(from, to int) string {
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

func (t *Tier) name() string { return cmp.Or(t.env.Name, "the object store") }

// Objects returns the objects of the local blocks that are only in the store.
func (t *Tier) Objects() (all []shard.ObjectRef) {
	for _, s := range t.env.Shards.All() {
		for _, b := range s.Manifest().Blocks {
			if b.Object != nil {
				all = append(all, *b.Object)
			}
		}
	}
	return all
}

// unconfigured returns an error if there are tiered blocks but no store.
func (t *Tier) unconfigured() error {
	if t.env.Bucket != nil {
		return nil
	}
	if objects := t.Objects(); len(objects) > 0 {
		return fmt.Errorf("%d blocks are in an object store, but object-store.url is not set, so queries that need their raw samples fail; "+
			"set it to the bucket and prefix that contain %s, and do not set isolated, which disables it", len(objects), objects[0].Key)
	}
	return nil
}

// stat verifies that an object exists, has the right size and is not archived.
func (t *Tier) stat(ctx context.Context, o shard.ObjectRef) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	switch info, err := t.env.Bucket.Store().Stat(ctx, o.Key); {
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
func (t *Tier) checkBucket(ctx context.Context) (err error) {
	objects := t.Objects()
	for _, o := range objects[:min(3, len(objects))] {
		if err = t.stat(ctx, o); !errors.Is(err, objstore.ErrNotFound) {
			break
		}
	}
	return err
}

// audit checks one object after another, so that a wrong bucket or a lifecycle rule is noticed before
// a query needs the data. Only Tier.run changes it.
type audit struct {
	next   int
	object shard.ObjectRef // that was checked last
	dueAt  time.Time
	failed atomic.Pointer[error]
}

// auditNext checks the next object if that is due. It repeats a failed check every minute.
func (t *Tier) auditNext(ctx context.Context) {
	a, now := &t.audit, t.env.Clock.Now()
	if t.env.Bucket == nil || now.Before(a.dueAt) {
		return
	}
	objects := t.Objects()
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
	t.Failures.Add(1)
	if a.dueAt = now.Add(time.Minute); a.failed.Swap(&err) == nil {
		t.env.Logger.Error("the object-store tier is unavailable", "err", err)
	}
}
