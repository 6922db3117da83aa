package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// archivingStore has objects that are listed, but cannot be read until they are uploaded again.
type archivingStore struct {
	*objstoretest.Mem
	archived sync.Map
}

func (s *archivingStore) isArchived(key string) bool { _, ok := s.archived.Load(key); return ok }

func (s *archivingStore) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	err := s.Mem.Put(ctx, key, r, size)
	if err == nil {
		s.archived.Delete(key)
	}
	return err
}

func (s *archivingStore) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	if s.isArchived(key) {
		return nil, objstore.ErrArchived
	}
	return s.Mem.Get(ctx, key, off, length)
}

func (s *archivingStore) List(ctx context.Context, prefix string, fn func(objstore.Info) error) error {
	return s.Mem.List(ctx, prefix, func(info objstore.Info) error {
		info.Archived = s.isArchived(info.Key)
		return fn(info)
	})
}

// expectAlert checks the values on which the critical alert and the notification depend.
func expectAlert(t *testing.T, db *DB, problem string) {
	t.Helper()
	st := db.ObjectStatus()
	require.False(t, st.Restorable, "%+v", st)
	require.Contains(t, st.Problem, problem)
	require.Greater(t, st.RecoveryPointAge, 5*time.Minute)
}

//tier:long
func TestAuditFindsAndRepairsObjects(t *testing.T) {
	for _, kind := range []bucket.Kind{bucket.KindFile, bucket.KindState, bucket.KindLog, bucket.KindMeta} {
		for _, fault := range []string{"expired", "truncated", "corrupt", "archived"} {
			t.Run(string(kind)+" "+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testAuditRepairs(t, kind, fault) })
			})
		}
	}
}

func testAuditRepairs(t *testing.T, kind bucket.Kind, fault string) {
	u := &uploader{t: t, fs: vfs.NewMem(), store: objstoretest.NewMem(time.Now)}
	store := &archivingStore{Mem: u.store}
	u.adjust = func(o *Options) { o.Objects.Store = store }
	u.open()
	u.write(1)
	u.must(u.Flush(t.Context()))
	u.wait(time.Minute)
	u.write(2)
	u.wait(2 * time.Minute)
	id := u.expectCurrent()
	want, err := contentsOf(u.DB)
	u.must(err)
	for _, key := range u.keys(id, kind) {
		switch b := u.get(key); fault {
		case "expired":
			u.must(u.store.Delete(t.Context(), key.String()))
		case "truncated":
			u.must(u.store.Put(t.Context(), key.String(), bytes.NewReader(b), int64(len(b)-1)))
		case "corrupt":
			b[len(b)-1] ^= 1
			u.must(u.store.Put(t.Context(), key.String(), bytes.NewReader(b), int64(len(b))))
		case "archived":
			store.archived.Store(key.String(), true)
		}
	}
	require.Error(t, restoreAndCompare(store, pastPoint{contents: want}))

	u.store.Inject(func(_ context.Context, r objstoretest.Request) (f objstoretest.Fault) {
		if r.Method == objstoretest.Put && !strings.Contains(r.Key, "/claims/") {
			f.Err = objstore.ErrDenied
		}
		return f
	})
	u.wait(replicator.AuditInterval)
	expectAlert(t, u.DB, "uploaded again")
	u.must(u.Close())
	u.open()
	expectAlert(t, u.DB, "uploaded again")

	u.store.Inject(nil)
	u.wait(time.Minute)
	st := u.ObjectStatus()
	require.True(t, st.Restorable && st.RecoveryPointAge == 0 && st.Err == nil && st.Store == id, "%+v", st)
	require.NoError(t, restoreAndCompare(store, pastPoint{contents: want}))
	u.must(u.replicator.Collector.Collect(t.Context()))
	require.NotZero(t, u.replicator.Collector.ReadState().Last)
	if kind == bucket.KindState {
		problems, err := problemsOf(store)
		require.NoError(t, err)
		require.Empty(t, problems)
	}
}

func TestAuditOfTierObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.objects.BackupKeep = 24 * time.Hour
		s.restart()
		s.awaitTiered()
		s.must(s.SyncObjects(t.Context()))
		s.wait(replicator.AuditInterval)
		require.True(t, s.ObjectStatus().Restorable)
		key := s.tier.Objects()[0].Key
		b, err := objstore.ReadAll(t.Context(), s.store, key, 1<<30)
		s.must(err)
		for _, problem := range []string{"SHA-256 mismatch", ""} {
			b[len(b)/2] ^= 1
			s.must(s.store.Put(t.Context(), key, bytes.NewReader(b), int64(len(b))))
			if s.wait(2 * replicator.AuditInterval); problem != "" {
				expectAlert(t, s.DB, problem)
			}
		}
		require.True(t, s.ObjectStatus().Restorable)

		s.store = objstoretest.NewMem(time.Now) // another prefix
		s.objects.Store = s.store
		s.restart()
		s.wait(2 * tick)
		for range 100 {
			require.False(t, s.ObjectStatus().Restorable)
			s.wait(5 * time.Second)
		}
		expectAlert(t, s.DB, replicator.LostTierObject)
		p, err := RestoreFromObjects(t.Context(), s.store, "restored", &ObjectRestoreOptions{FS: vfs.NewMem(), AllowMissing: true})
		require.ErrorIs(t, err, ErrPartialRestore)
		require.Len(t, p.Missing, len(s.tier.Objects()))
	})
}

func TestUnmountedDirectoryIsNotRestorable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		volume, mountPoint := objstoretest.NewMem(time.Now), objstoretest.NewMem(time.Now)
		u := &uploader{t: t, fs: vfs.NewMem(), store: volume, adjust: func(o *Options) { o.Objects.Name = "file:///mnt" }}
		use := func(store *objstoretest.Mem) {
			u.must(u.Close())
			u.store = store
			u.open()
			u.wait(2 * tick)
		}
		u.open()
		u.write(1)
		u.wait(2 * time.Minute)
		for range 2 {
			u.expectCurrent()
			use(mountPoint)
			for range 100 {
				require.False(t, u.ObjectStatus().Restorable)
				u.wait(5 * time.Second)
			}
			expectAlert(t, u.DB, "not mounted")
			use(volume)
			u.wait(time.Minute)
		}
		use(mountPoint)
		u.wait(time.Minute)
		u.must(mountPoint.Put(t.Context(), replicator.MountMarker, strings.NewReader(""), 0))
		u.wait(replicator.AuditInterval)
		u.expectCurrent()
		u.must(mountPoint.Delete(t.Context(), replicator.MountMarker)) // The backup is still there.
		u.wait(replicator.AuditInterval)
		u.expectCurrent()
	})
}

// An earlier release has recorded a change of the URL, and has created no marker.
func TestUpgradedDirectoryIsRestorable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &uploader{t: t, fs: vfs.NewMem(), store: objstoretest.NewMem(time.Now)}
		u.open()
		u.write(1)
		u.wait(2 * time.Minute)
		u.expectCurrent()
		r := u.Records("objects/state")[0]
		moved := fmt.Appendf(nil, `{"previous":%q,"reason":%q,%s`, bucket.NewID(), replicator.ReasonMissing, r.Value[1:])
		err := u.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: r.Key, Value: moved}}})
		u.must(errors.Join(err, u.Close()))
		u.adjust = func(o *Options) { o.Objects.Name = "file:///mnt" }
		u.open()
		u.wait(2 * time.Minute)
		u.expectCurrent()
		require.Len(t, u.store.Objects(replicator.MountMarker), 1)
	})
}

func TestUnreadableBucketIsNotRestorable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.wait(time.Minute)
		u.fail(errors.New("no such bucket"))
		u.wait(replicator.ClaimInterval + replicator.UnreachableLimit)
		expectAlert(t, u.DB, "cannot be verified")
		u.store.Inject(nil)
		u.wait(replicator.MaxAuditRetryDelay + tick)
		u.expectCurrent()
	})
}

func TestSlowUploadHasNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.store.Inject(func(ctx context.Context, r objstoretest.Request) objstoretest.Fault {
			if r.Method == objstoretest.Put && strings.Contains(r.Key, "/files/") {
				time.Sleep(5 * time.Minute)
			}
			return objstoretest.Fault{Err: ctx.Err()}
		})
		u.write(1)
		u.must(errors.Join(u.Flush(t.Context()), u.SyncObjects(t.Context())))
		u.expectCurrent()
	})
}
