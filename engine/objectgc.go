package engine

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// Garbage collection marks and sweeps. A pass lists this store's objects, deletes the garbage that the
// previous pass has marked, and marks the rest. Passes are at least a day apart. Their time and the marks
// are in a record, so that neither a restart nor a change of leader repeats a pass or loses the marks.
const (
	gcRecord   = objectRecords + "gc"
	gcInterval = 24 * time.Hour
	// gcStartDelay gives the original of a copied data directory time to reveal itself.
	gcStartDelay = time.Hour
	gcTimeout    = 6 * time.Hour
	// gcBatch is the number of deletes after which the ownership is confirmed again.
	gcBatch = 500
	// abandonedUpload is the age at which an unfinished upload is discarded. At minUploadRate, it is the
	// time to upload 150 GiB.
	abandonedUpload = 7 * 24 * time.Hour
	maxGCMarks      = model.MaxRecordValue/8 - 1
)

// ObjectUse describes the tier objects that one replica needs.
type ObjectUse struct {
	Shard int `json:"shard"`
	shard.ObjectUse
}

// ObjectUser is an optional interface of a replicated Committer. Without it, tier objects are never deleted.
type ObjectUser interface {
	// ObjectUses returns the results of Replicas.ObjectUses on all nodes. It fails unless every node responds.
	ObjectUses(ctx context.Context) ([]ObjectUse, error)
}

// ObjectUses describes the local replicas that have data, and those for which expected returns true.
func (r *Replicas) ObjectUses(expected func(shard int) bool) (uses []ObjectUse) {
	for i, s := range r.db.shards() {
		if expected(i) || s.Applied() > 0 || s.Manifest().Applied > 0 {
			uses = append(uses, ObjectUse{i, s.ObjectUse()})
		}
	}
	return uses
}

// gcState is the value of gcRecord: the time of the last pass in Unix milliseconds, and then the marks,
// as 64-bit little-endian integers.
type gcState struct {
	rev   uint64 // of the record; 0 if there is none
	last  time.Time
	marks []uint64 // sorted
}

func gcMark(key bucket.Key) uint64 {
	sum := sha256.Sum256([]byte(key.String()))
	return binary.LittleEndian.Uint64(sum[:])
}

func (s *gcState) marked(key bucket.Key) bool {
	_, found := slices.BinarySearch(s.marks, gcMark(key))
	return found
}

// objectCollector deletes garbage from the object store. Only one goroutine may call its methods.
type objectCollector struct {
	db     *DB
	states catalog.StateCache

	failed atomic.Bool // whether the last pass failed
}

// run is the background loop.
func (c *objectCollector) run(ctx context.Context) {
	uptime := time.Duration(0) // counted in ticks, so that it does not depend on the wall clock
	c.db.each(ctx, maintainTick, func(ctx context.Context) error {
		if uptime += maintainTick; uptime < gcStartDelay {
			return nil
		}
		if err := c.collect(ctx); err != nil && ctx.Err() == nil {
			c.db.opts.Logger.Warn("garbage collection in the object store failed; the next attempt is in a day", "object_store", c.db.opts.Objects.Name, "err", err)
		}
		return nil
	})
}

func (c *objectCollector) readState() *gcState {
	r := c.db.meta.record(gcRecord)
	s := &gcState{rev: r.Rev}
	if len(r.Value) >= 8 && len(r.Value)%8 == 0 {
		s.last = time.UnixMilli(int64(binary.LittleEndian.Uint64(r.Value)))
		for mark := range slices.Chunk(r.Value[8:], 8) {
			s.marks = append(s.marks, binary.LittleEndian.Uint64(mark))
		}
	}
	return s
}

// writeState replaces the record with the current time and s.marks, unless another node has changed it.
func (c *objectCollector) writeState(ctx context.Context, s *gcState) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	value := binary.LittleEndian.AppendUint64(nil, uint64(c.now().UnixMilli()))
	for _, mark := range s.marks {
		value = binary.LittleEndian.AppendUint64(value, mark)
	}
	err := c.db.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: gcRecord, Rev: s.rev}}, Changes: []model.Change{{Key: gcRecord, Value: value}}})
	s.rev = c.db.meta.record(gcRecord).Rev
	return err
}

func (c *objectCollector) failpoint(name string) {
	if c.db.opts.Failpoint != nil {
		c.db.opts.Failpoint(name)
	}
}

// now returns the time that retention uses, which does not follow a jump of the clock.
func (c *objectCollector) now() time.Time { return c.db.ages.now(c.db.opts.Clock.Now()) }

// collect makes a pass if one is due.
func (c *objectCollector) collect(ctx context.Context) error {
	db := c.db
	if !db.committer.Leads(0) || !db.ages.trusted() || db.owner.storeID() == "" {
		c.failed.Store(false)
		return nil
	}
	s := c.readState()
	since := c.now().Sub(s.last)
	if since.Abs() < gcInterval {
		return nil
	}
	// The record comes first, so that a pass that fails or crashes is not repeated before the next day.
	// If it cannot be written, another node was first, or a later tick tries again.
	if c.writeState(ctx, s) != nil || since < 0 { // The clock was set back, so the day starts again.
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, gcTimeout)
	defer cancel()
	err := c.pass(ctx, s)
	c.failed.Store(err != nil)
	return err
}

func (c *objectCollector) pass(ctx context.Context, s *gcState) error {
	db, o := c.db, &c.db.opts.Objects
	id, err := db.owner.confirm(ctx)
	if err != nil {
		return err
	}
	listings, err := catalog.List(ctx, o.Store, id+"/")
	if err != nil {
		return err
	}
	listing := listings[id]
	expiry, err := catalog.LoadExpiry(ctx, o.Store, listing, bucket.Millis(c.now()), o.BackupKeep, &c.states)
	if err != nil {
		return err
	}
	for _, p := range expiry.Problems() {
		db.opts.Logger.Error("an object of the backup is corrupt or missing; run strandline backup verify", "object_store", o.Name, "err", p.Err)
	}
	inUse := c.tierUse(ctx, listing)
	c.failpoint("gc-before-delete")
	deleted := expiry.Garbage(s.marked, inUse)
	if err := c.sweep(ctx, id, deleted); err != nil {
		return err
	}
	gone := map[bucket.Key]bool{}
	for _, o := range deleted {
		gone[o.Key] = true
	}
	s.marks = nil
	for _, o := range expiry.Garbage(func(bucket.Key) bool { return true }, inUse) {
		if !gone[o.Key] && len(s.marks) < maxGCMarks { // The rest is marked by a later pass.
			s.marks = append(s.marks, gcMark(o.Key))
		}
	}
	slices.Sort(s.marks)
	c.failpoint("gc-before-marks")
	if err := c.writeState(ctx, s); err != nil {
		return fmt.Errorf("failed to update the record %s: %w", gcRecord, err)
	}
	db.opts.Logger.Info("garbage collection in the object store completed", "object_store", o.Name, "objects", len(listing),
		"deleted", len(deleted), "deleted_bytes", deleted.Bytes(), "to_delete_next", len(s.marks))
	if aborter, ok := o.Store.(objstore.UploadAborter); ok {
		return aborter.AbortUploads(ctx, id+"/", earlier(c.now(), time.UnixMilli(listing.Newest())).Add(-abandonedUpload))
	}
	return nil
}

// sweep deletes objects in order, and stops at the first error.
func (c *objectCollector) sweep(ctx context.Context, id string, garbage catalog.Listing) error {
	for batch := range slices.Chunk(garbage, gcBatch) {
		if confirmed, err := c.db.owner.confirm(ctx); err != nil {
			return err
		} else if confirmed != id {
			return errStoreChanged
		}
		for _, o := range batch {
			if err := c.db.opts.Objects.Store.Delete(ctx, o.Key.String()); err != nil {
				return fmt.Errorf("failed to delete %s: %w", o.Key, err)
			}
			c.failpoint("gc-after-delete")
		}
	}
	return nil
}

// tierUse returns a function that reports whether any replica needs a tier object, or may come to need it.
func (c *objectCollector) tierUse(ctx context.Context, listing catalog.Listing) func(bucket.Key) bool {
	keys, closed := map[string]bool{}, map[int]uint64{}
	if len(listing.Of(bucket.KindTier)) > 0 {
		uses, err := c.db.objectUses(ctx)
		if err != nil {
			c.db.opts.Logger.Warn("garbage collection keeps all objects of the object-store tier, because it cannot determine which are in use", "err", err)
		}
		for _, use := range uses {
			if other, ok := closed[use.Shard]; !ok || use.Closed < other {
				closed[use.Shard] = use.Closed
			}
			for _, key := range use.Keys {
				keys[key] = true
			}
		}
	}
	return func(key bucket.Key) bool {
		index, known := closed[key.Shard]
		return !known || key.Seq > index || keys[key.String()]
	}
}

// objectUses returns nothing unless it can describe all replicas.
func (db *DB) objectUses(ctx context.Context) ([]ObjectUse, error) {
	if user, ok := db.committer.(ObjectUser); ok {
		uses, err := user.ObjectUses(ctx)
		if err != nil {
			return nil, err
		}
		return uses, nil
	}
	if db.opts.Replicate != nil {
		return nil, errors.New("the Committer does not implement ObjectUser")
	}
	return (&Replicas{db: db}).ObjectUses(func(int) bool { return true }), nil
}
