package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

const largeRecordBytes = 20 << 10

// largeRecord returns a change to a value that cannot be compressed.
func largeRecord(key string, seed byte) model.Change {
	value := make([]byte, largeRecordBytes)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(value) // It never fails.
	return model.Change{Key: key, Value: value}
}

// newUploaderWithDashboards returns a server that has uploaded 40 large records.
func newUploaderWithDashboards(t *testing.T) *uploader {
	u := newUploader(t)
	u.wait(5 * time.Second)
	for i := range 40 {
		u.changeRecord(largeRecord(fmt.Sprint("dashboards/", i), byte(i)))
	}
	u.write(0)
	u.wait(2 * replicator.ShipInterval)
	return u
}

func (u *uploader) changeRecord(c model.Change) {
	u.t.Helper()
	u.must(u.ChangeRecords(u.t.Context(), &model.RecordChange{Changes: []model.Change{c}}))
}

// fireAlert changes a small record once per upload, and returns the Metas of these uploads.
func (u *uploader) fireAlert(uploads int) []bucket.Key {
	before := len(u.keys(u.ObjectStatus().Store, bucket.KindMeta))
	for range uploads {
		u.changeRecord(model.Change{Key: "alerts/sent", Value: []byte(time.Now().String())})
		u.wait(replicator.ShipInterval + 5*time.Second)
	}
	metas := u.keys(u.ObjectStatus().Store, bucket.KindMeta)[before:]
	require.Len(u.t, metas, uploads)
	return metas
}

func (u *uploader) sizeOf(keys []bucket.Key) (size int) {
	for _, key := range keys {
		size += len(u.get(key))
	}
	return size
}

func (u *uploader) checkLatestRestore() {
	u.t.Helper()
	want, err := contentsOf(u.DB)
	u.must(err)
	u.must(restoreAndCompare(u.store, pastPoint{contents: want}))
}

//tier:long
func TestSmallChangesUploadLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploaderWithDashboards(t)
		metas := u.fireAlert(10)
		require.Less(t, u.sizeOf(metas), 10<<10)
		u.checkLatestRestore()

		released := header.Format{Magic: "SLOB", Newest: 2}
		_, err := released.Decode(metas[0].String(), u.get(metas[0]))
		require.ErrorIs(t, err, model.ErrVersion, "an earlier release would restore only the changed records")

		u.must(u.Close())
		u.open()
		u.wait(2 * replicator.ShipInterval)
		u.changeRecord(model.Change{Key: "dashboards/3", Delete: true})
		described := model.Metadata{Metric: "m", Type: "gauge"}
		_, err = u.Append(t.Context(), &model.Batch{Metadata: []model.Metadata{described}})
		u.must(err)
		require.Less(t, u.sizeOf(u.fireAlert(10)), 10<<10, "after a restart")
		u.checkLatestRestore()

		fsys := vfs.NewMem()
		_, err = RestoreFromObjects(t.Context(), u.store, "restored", &ObjectRestoreOptions{FS: fsys})
		u.must(err)
		db, err := Open("restored", memOptions(fsys))
		u.must(err)
		defer db.Close()
		metadata, err := db.Reader().Metadata(t.Context(), "")
		u.must(err)
		require.Equal(t, []model.Metadata{described}, metadata)
	})
}

// One large change must not be repeated in every later upload.
func TestIncrementsAreConsolidated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploaderWithDashboards(t)
		for i := range 8 {
			u.changeRecord(largeRecord(fmt.Sprint("dashboards/", i), byte(100+i)))
		}
		metas := u.fireAlert(10)
		full := slices.DeleteFunc(slices.Clone(metas), bucket.Key.IsIncrement)
		require.Len(t, full, 1)
		require.Less(t, u.sizeOf(metas[7:]), 3<<10)
		u.checkLatestRestore()
	})
}

//tier:long
func TestUnusableBaseOfIncrements(t *testing.T) {
	for name, fault := range map[string]func(*uploader, bucket.Key){
		"deleted": func(u *uploader, base bucket.Key) { u.must(u.store.Delete(u.t.Context(), base.String())) },
		"corrupt": func(u *uploader, base bucket.Key) {
			b := u.get(base)
			b[len(b)-1] ^= 1
			u.must(u.store.Put(u.t.Context(), base.String(), bytes.NewReader(b), int64(len(b))))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := newUploaderWithDashboards(t)
				increment := u.fireAlert(1)[0]
				during := time.Now()
				u.write(1)
				u.fireAlert(1)
				meta, err := bucket.DecodeMeta(increment, u.get(increment))
				u.must(err)
				fault(u, meta.Increment.Base)

				restore := func(o ObjectRestoreOptions) error {
					o.FS = vfs.NewMem()
					_, err := RestoreFromObjects(t.Context(), u.store, "restored", &o)
					return err
				}
				for _, at := range []time.Time{{}, during} {
					require.ErrorIs(t, restore(ObjectRestoreOptions{Time: at}), ErrMissingObjects)
					require.ErrorIs(t, restore(ObjectRestoreOptions{Time: at, AllowMissing: true}), ErrPartialRestore)
				}

				u.wait(replicator.AuditInterval + replicator.ShipInterval)
				u.checkLatestRestore()
				require.True(t, u.ObjectStatus().Restorable)
				problems, err := problemsOf(u.store)
				u.must(err)
				require.NotEmpty(t, problems, "the earlier times are still lost")
			})
		})
	}
}

// TestIncrementsSurviveGarbageCollection restores every point that is kept, also after a crash in each step of a pass.
//
//tier:long
func TestIncrementsSurviveGarbageCollection(t *testing.T) {
	h := newHistory(t, 1, ObjectOptions{BackupKeep: gcTestKeep})
	var crashes []*history
	h.must(h.db.Close())
	h.opts.Failpoint = func(name string) {
		if strings.HasPrefix(name, "gc-") {
			crashes = append(crashes, h.fork())
		}
	}
	h.open()
	h.change(func() error {
		large := largeRecord("user/large", 0)
		h.now.records[large.Key] = string(large.Value)
		return h.db.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{large}})
	})
	deletedIncrements := 0
	for day := range 5 {
		for range 3 {
			h.clock.Advance(7 * time.Hour)
			h.changeRecord()
			h.changeRecord()
			h.sync()
		}
		h.clock.Advance(3 * time.Hour)
		deleted, err := h.collect()
		h.must(err)
		require.NoError(t, h.checkKept(h.store, day == 4), "day %d", day)
		h.release()
		for _, name := range deleted {
			if key, _ := bucket.ParseKey(name); key.IsIncrement() {
				deletedIncrements++
			}
		}
	}
	require.Positive(t, deletedIncrements)

	for range 2 { // The first upload may be full.
		h.changeRecord()
		h.sync()
	}
	for range 5 { // The latest point expires, but still needs its base.
		h.nextDay()
		h.release()
	}
	require.NoError(t, h.checkKept(h.store, false))
	require.NoError(t, restoreAndCompare(h.store, h.points[len(h.points)-1]))
	for i, crash := range crashes {
		require.NoError(t, crash.checkKept(crash.store, false), "crash %d", i)
	}
}
