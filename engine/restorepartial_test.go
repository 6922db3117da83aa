package engine

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// checkPartial restores what remains of a history without deletes. Each absent sample must be listed as missing.
func (h *history) checkPartial(store objstore.Store, want pastPoint) (missing []MissingData) {
	t, fsys := h.t, vfs.NewMem()
	p, err := RestoreFromObjects(t.Context(), store, "restored", &ObjectRestoreOptions{FS: fsys, Time: want.at, AllowMissing: true})
	if err == nil {
		require.Empty(t, p.Missing)
		h.must(compareDir(fsys, "restored", want.contents))
		return nil
	}
	require.ErrorIs(t, err, ErrPartialRestore)
	_, err = RestoreFromObjects(t.Context(), store, "restored", &ObjectRestoreOptions{FS: vfs.NewMem(), Time: want.at})
	require.ErrorIs(t, err, ErrMissingObjects)
	h.must(Check("restored", memOptions(fsys), func(name string, err error) { t.Errorf("%s: %v", name, err) }))
	db, err := Open("restored", memOptions(fsys))
	h.must(err)
	defer db.Close()
	got, err := contentsOf(db)
	h.must(err)
	for series, samples := range want.samples {
		for ts, v := range samples {
			if value, ok := got.samples[series][ts]; ok && value == v {
				continue
			}
			written := h.points[slices.IndexFunc(h.points, func(x pastPoint) bool { _, ok := x.samples[series][ts]; return ok })].at
			require.True(t, slices.ContainsFunc(p.Missing, func(m MissingData) bool {
				at := map[bool]time.Time{true: time.UnixMilli(ts), false: written.Add(-500 * time.Millisecond)}[m.Block]
				return m.Shard >= 0 && !at.Before(m.Range.From) && !at.After(m.Range.To)
			}), "%s at %d is not in %v", series, ts, p.Missing)
		}
	}
	require.NotEmpty(t, got.samples, "%v", p.Missing)
	require.True(t, maps.Equal(got.records, want.records) || slices.ContainsFunc(p.Missing, func(m MissingData) bool { return m.Shard < 0 }))
	return p.Missing
}

//tier:long
func TestRestoreAllowMissing(t *testing.T) {
	h := newHistory(t, 1, ObjectOptions{BackupKeep: 24 * time.Hour})
	for round := range 3 {
		h.write()
		h.changeRecord()
		if round == 1 {
			h.split()
		}
		h.must(h.db.Flush(t.Context()))
		h.sync()
		h.sync()
	}
	kinds := map[string]int{}
	count := func(missing []MissingData) {
		for _, m := range missing {
			_, what, _ := strings.Cut(m.String(), ": ")
			kinds[strings.Fields(what)[0]]++
		}
	}
	withoutShard := h.store.Clone()
	for _, o := range h.store.Objects(bucket.ShardPrefix(h.db.replicator.Owner.StoreID(), bucket.KindState, 1)) {
		h.must(withoutShard.Delete(t.Context(), o.Key))
	}
	require.Contains(t, h.checkPartial(withoutShard, pastPoint{contents: h.now})[0].String(), "shard 1: writes and deletes made up to")

	// Without the older states, a restore cannot replace a lost block by replaying the log.
	states := h.keys(bucket.KindState)
	for i, key := range states[:len(states)-1] {
		if path.Dir(key) == path.Dir(states[i+1]) {
			h.must(h.store.Delete(t.Context(), key))
		}
	}
	logs := h.keys(bucket.KindLog)
	for _, key := range slices.Concat(h.keys(bucket.KindFile), h.keys(bucket.KindState), h.keys(bucket.KindMeta), logs[len(logs)-8:len(logs)-2]) {
		b, err := objstore.ReadAll(t.Context(), h.store, key, 1<<20)
		h.must(err)
		b[len(b)-1] ^= 1
		store := h.store.Clone()
		for _, size := range []int{len(b), len(b) / 2, 0} {
			h.put(store, key, string(b[:size]))
			count(h.checkPartial(store, pastPoint{contents: h.now}))
		}
		h.must(store.Delete(t.Context(), key))
		count(h.checkPartial(store, pastPoint{contents: h.now}))
		count(h.checkPartial(store, h.points[len(h.points)-2]))
	}
	require.ElementsMatch(t, []string{"samples", "writes", "changes"}, slices.Collect(maps.Keys(kinds)))

	for _, at := range []time.Time{start.Add(-time.Hour), h.clock.Now().Add(time.Hour)} {
		_, err := RestoreFromObjects(t.Context(), h.store, "restored", &ObjectRestoreOptions{FS: vfs.NewMem(), Time: at, AllowMissing: true})
		require.ErrorIs(t, err, ErrNotRecoverable)
		require.NotErrorIs(t, err, ErrMissingObjects)
	}
}

// Garbage collection deletes expired backups before one of the requests of a verification or a restore.
//
//tier:long
func TestGarbageCollectionDuringVerifyAndRestore(t *testing.T) {
	h := withMarkedGarbage(t)
	before := h.store.Clone()
	deleted, err := h.collect()
	h.must(err)
	require.NotEmpty(t, deleted)
	collectAt := func(request int) (store *objstoretest.Mem) {
		var mu sync.Mutex
		store = before.Clone()
		store.Inject(func(ctx context.Context, r objstoretest.Request) objstoretest.Fault {
			if r.Method == objstoretest.Delete {
				return objstoretest.Fault{}
			}
			mu.Lock()
			defer mu.Unlock()
			if request--; request == 0 {
				for _, key := range deleted {
					h.must(store.Delete(t.Context(), key))
				}
			}
			return objstoretest.Fault{}
		})
		return store
	}
	expired := 0
	for request := 1; ; request += 1 + request/4 {
		store := collectAt(request)
		problems, err := problemsOf(store)
		require.NoError(t, err)
		require.Empty(t, problems, "request %d", request)
		if store.Requests(objstoretest.Delete) == 0 {
			break
		}
		backups, err := ListObjectBackups(t.Context(), collectAt(request), "")
		require.NoError(t, err)
		require.Empty(t, backups[0].Problems)
		require.NoError(t, restoreAndCompare(collectAt(request), pastPoint{contents: h.now}))
		if err := restoreAndCompare(collectAt(request), h.points[0]); err != nil {
			require.True(t, errors.Is(err, ErrNotRecoverable) && !errors.Is(err, ErrMissingObjects), "request %d: %v", request, err)
			expired++
		}
	}
	require.Positive(t, expired)
}
