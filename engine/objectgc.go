package engine

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// Garbage collection marks and sweeps. A pass lists this store's objects, deletes the garbage that earlier
// passes have marked, and marks the rest. Passes are at least a day apart. Their time is in a record and the
// marks are in an object, so that neither a restart nor a change of leader repeats a pass or loses the marks.
const (
	gcRecord   = objectRecords + "gc"
	gcInterval = 24 * time.Hour
	// gcStartDelay gives the original of a copied data directory time to reveal itself.
	gcStartDelay = time.Hour
	// gcBatch is the number of deletes after which the ownership is confirmed again.
	gcBatch = 500
	// abandonedUpload is the age at which an unfinished upload is discarded. At 1 Mbit/s, it is the time to
	// upload 70 GiB.
	abandonedUpload = 7 * 24 * time.Hour
)

// ObjectUse describes the objects that one replica needs.
type ObjectUse struct {
	Shard int `json:"shard"`
	shard.ObjectUse
	// BackupKeep is ObjectOptions.BackupKeep on the replica's node. Older versions do not report it.
	BackupKeep time.Duration `json:"backupKeep,omitempty"`
}

// ObjectUser is an optional interface of a replicated Committer. Without it, tier objects and backups
// are never deleted.
type ObjectUser interface {
	// ObjectUses returns the results of Replicas.ObjectUses on all nodes. It fails unless every node responds.
	ObjectUses(ctx context.Context) ([]ObjectUse, error)
}

// ObjectUses describes the local replicas that have data, and those for which expected returns true.
func (r *Replicas) ObjectUses(expected func(shard int) bool) (uses []ObjectUse) {
	for i, s := range r.db.shards() {
		if expected(i) || s.Applied() > 0 || s.Manifest().Applied > 0 {
			uses = append(uses, ObjectUse{i, s.ObjectUse(), r.db.opts.Objects.BackupKeep})
		}
	}
	return uses
}

// gcState is the value of gcRecord: the time of the last pass in Unix milliseconds, as a 64-bit little-endian
// integer. Older versions append their marks, which are ignored.
type gcState struct {
	rev  uint64 // of the record; 0 if there is none
	last time.Time
}

// objectCollector deletes garbage from the object store. Only one goroutine may call its methods.
type objectCollector struct {
	db     *DB
	states catalog.StateCache

	// firstListed holds the remaining objects of this process's first listing of the store firstStore.
	firstListed map[bucket.Key]bool
	firstStore  string

	failure                      atomic.Pointer[objectFailure] // of the last pass
	deletedObjects, deletedBytes atomic.Int64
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
	if len(r.Value) >= 8 {
		s.last = time.UnixMilli(int64(binary.LittleEndian.Uint64(r.Value)))
	}
	return s
}

// writeState records the current time together with other changes, unless another node has changed the record.
func (c *objectCollector) writeState(ctx context.Context, s *gcState, changes ...model.Change) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	changes = append(changes, model.Change{Key: gcRecord, Value: binary.LittleEndian.AppendUint64(nil, uint64(c.now().UnixMilli()))})
	err := c.db.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: gcRecord, Rev: s.rev}}, Changes: changes})
	s.rev = c.db.meta.record(gcRecord).Rev
	return err
}

func (c *objectCollector) failpoint(name string) {
	if c.db.opts.Failpoint != nil {
		c.db.opts.Failpoint(name)
	}
}

// now returns the time that retention uses, which does not follow a jump of the clock.
func (c *objectCollector) now() time.Time { return c.db.ages.Now(c.db.opts.Clock.Now()) }

// collect makes a pass if one is due.
func (c *objectCollector) collect(ctx context.Context) error {
	db := c.db
	if !db.committer.Leads(0) || !db.ages.Trusted() || db.owner.storeID() == "" {
		c.failure.Store(nil)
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
	err := c.pass(ctx, s)
	if err == nil {
		c.failure.Store(nil)
	} else {
		c.failure.Store(&objectFailure{err, db.opts.Clock.Now()})
	}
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
	state, released := db.garbageState(id)
	m := &marking{pass: state.Marks.Seq + 1, released: released, inherited: c.inherited(id, listing)}
	if m.marks, err = db.loadMarks(ctx, state.Marks, listing); err != nil {
		return err
	}
	uses, err := db.objectUses(ctx)
	tier := listing.Of(bucket.KindTier)
	if err != nil && len(tier) > 0 {
		db.opts.Logger.Warn("garbage collection keeps all objects of the object-store tier, because it cannot determine which are in use", "err", err)
	}
	state.setKeep(agreedKeep(state.Keep, uses), m.pass)
	state.NoKeep = state.Keep == 0 && o.BackupKeep > 0
	expiry, err := catalog.LoadExpiry(ctx, o.Store, listing, bucket.Millis(c.now()), c.backupKeep(state.Keep), &c.states)
	if err != nil {
		return err
	}
	for _, p := range expiry.Problems() {
		db.opts.Logger.Error("an object of the backup is corrupt or missing; run strandline backup verify", "object_store", o.Name, "err", p.Err)
	}
	inUse := tierUse(uses)
	c.failpoint("gc-before-delete")
	deleted, err := c.sweep(ctx, id, expiry.Garbage(m.deletable, inUse))
	if err != nil {
		return err
	}
	unused := slices.DeleteFunc(expiry.Garbage(func(bucket.Key) bool { return true }, inUse), func(o catalog.Object) bool { return deleted[o.Key] })
	marks, held := m.next(unused, tier, len(uses) > 0)
	state.setHeld(held, m, tier, uses)
	state.Marks = bucket.Key{Store: id, Kind: bucket.KindMarks, Seq: m.pass, ID: bucket.NewID()}
	if err := c.saveMarks(ctx, s, state, marks, listing); err != nil {
		return err
	}
	db.opts.Logger.Info("garbage collection in the object store completed", "object_store", o.Name, "objects", len(listing),
		"deleted", len(deleted), "unused", len(marks), "held", state.Held.Objects, "held_bytes", state.Held.Bytes)
	if h, log := state.Held, db.opts.Logger.With("object_store", o.Name, "store", id); h.Warning != "" {
		log.Warn("unused objects from before this start will be deleted; if this server runs on a copy of a data directory, stop it, because the original may need them", "reason", h.Warning)
	} else if h.Objects > 0 {
		log.Info("delaying the deletion of unused objects from before this start", "backup_objects", h.Objects-h.TierObjects, "tier_objects", h.TierObjects, "bytes", h.Bytes)
	}
	if aborter, ok := o.Store.(objstore.UploadAborter); ok {
		return aborter.AbortUploads(ctx, id+"/", timing.Earlier(c.now(), time.UnixMilli(listing.Newest())).Add(-abandonedUpload))
	}
	return nil
}

// inherited returns the objects that may be older than this process. It does not use their modification times,
// because rewriting an object in place, for example to change its encryption, must not shorten its delay.
func (c *objectCollector) inherited(id string, listing catalog.Listing) map[bucket.Key]bool {
	if created := c.db.owner.created.Load(); created != nil && *created == id {
		return nil
	}
	keys := map[bucket.Key]bool{}
	for _, o := range listing {
		if c.firstStore != id || c.firstListed[o.Key] {
			keys[o.Key] = true
		}
	}
	c.firstListed, c.firstStore = keys, id
	return keys
}

// backupKeep returns the age at which this pass expires backups, or 0 if it expires none.
func (c *objectCollector) backupKeep(agreed time.Duration) time.Duration {
	own := c.db.opts.Objects.BackupKeep
	if own == 0 || agreed == own {
		return own
	}
	c.db.opts.Logger.Warn("object-store.backup.keep is not applied, because not all nodes report the same value; backups are kept for the last agreed or the longest period, or until the nodes agree if there is none",
		"keep", own, "agreed", agreed)
	if agreed == 0 {
		return 0
	}
	return max(own, agreed)
}

// saveMarks completes a pass, and deletes the marks of earlier ones.
func (c *objectCollector) saveMarks(ctx context.Context, s *gcState, state garbageState, marks bucket.Marks, listing catalog.Listing) error {
	c.failpoint("gc-before-marks")
	value, err := json.Marshal(state)
	if err != nil {
		return err
	}
	if err := c.db.putEncoded(ctx, state.Marks, func() ([]byte, error) { return marks.Encode(), nil }); err != nil {
		return err
	}
	if err := c.writeState(ctx, s, model.Change{Key: garbageRecord, Value: value}); err != nil {
		return fmt.Errorf("failed to update the record %s: %w", gcRecord, err)
	}
	for _, o := range listing.Of(bucket.KindMarks) {
		if err := c.db.opts.Objects.Store.Delete(ctx, o.Key.String()); err != nil {
			return fmt.Errorf("failed to delete %s: %w", o.Key, err)
		}
	}
	return nil
}

// sweep deletes objects in order, and stops at the first error. It logs and counts what it has deleted.
func (c *objectCollector) sweep(ctx context.Context, id string, garbage catalog.Listing) (map[bucket.Key]bool, error) {
	log, deleted := c.db.opts.Logger.With("object_store", c.db.opts.Objects.Name), map[bucket.Key]bool{}
	defer func() {
		if done := garbage[:len(deleted)]; len(done) > 0 {
			log.Info("deleted unused objects from the object store", "store", id, "objects", len(done), "bytes", done.Bytes())
		}
	}()
	for batch := range slices.Chunk(garbage, gcBatch) {
		if confirmed, err := c.db.owner.confirm(ctx); err != nil {
			return nil, err
		} else if confirmed != id {
			return nil, errStoreChanged
		}
		for _, o := range batch {
			if err := c.db.opts.Objects.Store.Delete(ctx, o.Key.String()); err != nil {
				return nil, fmt.Errorf("failed to delete %s: %w", o.Key, err)
			}
			if deleted[o.Key] = true; o.Kind == bucket.KindTier {
				log.Info("deleted an unused tier object", "key", o.Key.String(), "bytes", o.Size)
			}
			c.deletedObjects.Add(1)
			c.deletedBytes.Add(o.Size)
			c.failpoint("gc-after-delete")
		}
	}
	return deleted, nil
}

// tierUse returns a function that reports whether any replica needs a tier object, or may come to need it.
func tierUse(uses []ObjectUse) func(bucket.Key) bool {
	keys, closed := map[string]bool{}, map[int]uint64{}
	for _, use := range uses {
		if other, ok := closed[use.Shard]; !ok || use.Closed < other {
			closed[use.Shard] = use.Closed
		}
		for _, key := range use.Keys {
			keys[key] = true
		}
	}
	return func(key bucket.Key) bool {
		index, known := closed[key.Shard]
		return !known || key.Seq > index || keys[key.String()]
	}
}

// objectUses returns nothing unless it can describe all replicas.
func (db *DB) objectUses(ctx context.Context) ([]ObjectUse, error) {
	if user := db.caps.objectUser; user != nil {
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
