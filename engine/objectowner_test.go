package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

//tier:long
func TestSecondOwnerLeavesTheStoreUnchanged(t *testing.T) {
	for name, c := range map[string]struct {
		reason string
		second func(u *uploader) *uploader
	}{
		"another server": {"", func(u *uploader) *uploader { return &uploader{t: u.t, fs: vfs.NewMem(), store: u.store} }},
		"restored backup": {"", func(u *uploader) *uploader {
			_, err := u.Backup(u.t.Context(), "b", &BackupOptions{Dir: "/backups"})
			u.must(err)
			c := u.copyDisk()
			u.must(vfs.RemoveAll(c.fs, "/data"))
			_, err = Restore(u.t.Context(), c.fs, "/backups/b", "/data")
			u.must(err)
			return c
		}},
		"another directory ID": {replicator.ReasonNewOwner, func(u *uploader) *uploader {
			c := u.copyDisk()
			u.must(c.fs.Remove("/data/" + datadir.OwnerName))
			return c
		}},
		"outdated copy": {replicator.ReasonForeign, func(u *uploader) *uploader {
			c := u.copyDisk()
			u.write(2)
			return c
		}},
		"lost end of the WAL": {replicator.ReasonLostWAL, func(u *uploader) *uploader {
			c := u.copyDisk()
			u.write(2)
			u.must(u.SyncObjects(u.t.Context()))
			meta, err := vfs.ReadFile(u.fs, datadir.MetaPath(u.fs, "/data"))
			u.must(errors.Join(err, vfs.WriteFile(c.fs, datadir.MetaPath(c.fs, "/data"), meta)))
			return c
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := newUploader(t)
				u.write(1)
				u.must(u.SyncObjects(t.Context()))
				second := c.second(u)
				u.must(u.Close())
				store := u.expectCurrent()
				before := u.store.Objects(store)

				second.open()
				for value := 10; value < 15; value++ { // It overtakes the original's log.
					second.write(value)
				}
				second.wait(replicator.NodeAbsence + replicator.ClaimInterval)
				if own := second.expectCurrent(); own == store || second.ObjectStatus().Reason != c.reason {
					t.Errorf("the second owner has the status %+v; the original's store is %s", second.ObjectStatus(), store)
				}
				if !slices.Equal(u.store.Objects(store), before) {
					t.Errorf("the original's objects changed from %v to %v", before, u.store.Objects(store))
				}
				u.open()
				u.write(3)
				if u.must(u.SyncObjects(t.Context())); u.expectCurrent() != store {
					t.Error("the original lost its store")
				}
			})
		})
	}
}

// A copy of a running server starts and ships during each request of the original's next shipment. Neither
// is outdated, so they race.
func TestRacingCopiesNeverMixTheirLogs(t *testing.T) {
	for step, reached := 0, true; reached; step++ {
		synctest.Test(t, func(t *testing.T) {
			u := newUploader(t)
			u.write(1)
			u.must(u.SyncObjects(t.Context()))
			store, c := u.expectCurrent(), u.copyDisk()
			before := u.store.Objects(store)
			c.open()
			u.write(2)
			c.write(3)
			c.write(4)
			requests := 0
			u.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault {
				if requests++; requests == step+1 {
					u.store.Inject(nil)
					c.must(c.SyncObjects(t.Context()))
				}
				return objstoretest.Fault{}
			})
			u.must(u.shipper.Ship(t.Context(), true))
			u.store.Inject(nil)
			reached = requests > step
			u.write(5)
			c.write(6)
			u.wait(2 * replicator.ShipInterval)
			if u.expectCurrent() == c.expectCurrent() {
				t.Fatalf("step %d: both use one store", step)
			}
			for _, key := range u.keys(store, bucket.KindState) {
				if got := u.replay(key, 1<<62); !slices.Equal(got, u.written[:min(len(got), 3)]) && !slices.Equal(got, c.written[:len(got)]) {
					t.Errorf("step %d: the first store contains %v", step, got)
				}
			}
			for _, o := range before {
				if _, err := u.store.Stat(t.Context(), o.Key); err != nil && !strings.Contains(o.Key, "/claims/") {
					t.Errorf("step %d: %v", step, err)
				}
			}
		})
	}
}

// An idle original has published nothing that a fresh copy could notice. Both must give up the store, so
// that neither deletes objects that the other one needs.
func TestIdleOriginalExposesACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &uploader{t: t, fs: vfs.NewMem(), store: objstoretest.NewMem(time.Now), adjust: func(o *Options) { o.Objects.BackupKeep = 0 }}
		u.open()
		u.wait(5 * time.Second)
		store, c := u.replicator.Owner.StoreID(), u.copyDisk()
		c.adjust = u.adjust
		c.open()
		u.wait(2*replicator.ClaimInterval + time.Minute)
		for _, x := range []*uploader{u, c} {
			if id, err := x.replicator.Owner.Confirm(t.Context()); err != nil || id == store || x.ObjectStatus().Previous != store {
				t.Errorf("confirm returned %q, %v; status %+v", id, err, x.ObjectStatus())
			}
		}
	})
}

func TestAnotherBucketGetsAFullBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.write(1)
		u.must(errors.Join(u.Flush(t.Context()), u.SyncObjects(t.Context())))
		for _, o := range u.store.Objects("") {
			u.must(u.store.Delete(t.Context(), o.Key))
		}
		u.wait(replicator.ClaimInterval + time.Minute)
		if u.expectCurrent(); u.ObjectStatus().Reason != replicator.ReasonMissing {
			t.Errorf("status: %+v", u.ObjectStatus())
		}
		u.must(u.Close())
		u.store = objstoretest.NewMem(time.Now)
		u.open()
		u.wait(time.Minute)
		u.expectCurrent()
	})
}

func TestNoBackupYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.fail(objstore.ErrDenied)
		u.wait(10*time.Minute + tick)
		if st := u.ObjectStatus(); st.Restorable || st.RecoveryPointAge != 10*time.Minute || !errors.Is(st.Err, objstore.ErrDenied) {
			t.Errorf("status: %+v", st)
		}
		if _, err := u.replicator.Owner.Confirm(t.Context()); !errors.Is(err, objstore.ErrDenied) {
			t.Errorf("confirm returned %v", err)
		}
	})
}
