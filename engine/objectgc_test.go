package engine

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const gcTestKeep = 36 * time.Hour

var histories = flag.Uint64("histories", 1, "number of random histories in the tests of restores and garbage collection")

// collect runs the garbage collector if it is due, and returns the objects that it deleted.
func (h *history) collect() (deleted []string, err error) {
	h.t.Helper()
	before := h.store.Objects("")
	h.must(h.db.Maintain(h.t.Context()))
	err = h.db.replicator.Collector.Collect(h.t.Context())
	after := h.store.Objects("")
	for _, o := range before {
		if !slices.Contains(after, o) && !strings.Contains(o.Key, "/claims/") && !strings.Contains(o.Key, "/marks/") {
			deleted = append(deleted, o.Key)
		}
	}
	return deleted, err
}

// nextDay advances to the next pass of the garbage collector, which must succeed.
func (h *history) nextDay() (deleted []string) {
	h.t.Helper()
	h.clock.Advance(replicator.GCInterval)
	deleted, err := h.collect()
	h.must(err)
	return deleted
}

// release confirms the deletion of the objects that are held because they are older than the process.
func (h *history) release() HeldGarbage {
	h.t.Helper()
	held, err := h.db.ReleaseGarbage(h.t.Context())
	h.must(err)
	return held
}

// workForADay spreads changes over a day.
func (h *history) workForADay() {
	h.t.Helper()
	for range 2 {
		h.clock.Advance(replicator.GCInterval / 2)
		h.work(5)
	}
}

// checkKept restores the points within the backup's retention, or only a few of them. An older point must be
// either exact or rejected.
func (h *history) checkKept(store objstore.Store, all bool) error {
	kept := slices.IndexFunc(h.points, func(p pastPoint) bool { return h.clock.Now().Sub(p.at) <= gcTestKeep })
	for i, p := range append(slices.Clip(h.points), pastPoint{contents: h.now}) {
		if !all && i != kept && i != len(h.points) && h.rng.IntN(len(h.points)) > 1 {
			continue
		}
		if err := restoreAndCompare(store, p); err != nil && (kept >= 0 && i >= kept || i == len(h.points) || !errors.Is(err, ErrNotRecoverable)) {
			return fmt.Errorf("point %d of %d (kept from %d): %w", i, len(h.points), kept, err)
		}
	}
	if problems, err := problemsOf(store); err != nil || len(problems) > 0 {
		return fmt.Errorf("verification reports %v: %w", problems, err)
	}
	return nil
}

// fork returns a history that continues after a power cut at this moment.
func (h *history) fork() *history {
	f, o := *h, *h.opts
	f.fs, f.clock, f.now, f.points = h.fs.CrashClone(h.rng, 50), timerlessClock{clock.NewManual(h.clock.Now())}, h.now.clone(), slices.Clip(h.points)
	times := map[string]time.Time{}
	for _, info := range h.store.Objects("") {
		times[info.Key] = info.Modified
	}
	var copying string
	f.store = objstoretest.NewMem(func() time.Time {
		if at, ok := times[copying]; ok {
			return at
		}
		return f.clock.Now()
	})
	source := h.store.Clone()
	for copying = range times {
		b, err := objstore.ReadAll(h.t.Context(), source, copying, 1<<20)
		h.must(err)
		h.put(f.store, copying, string(b))
	}
	copying = ""
	o.FS, o.Clock, o.Objects.Store, o.Failpoint = f.fs, f.clock, f.store, nil
	f.opts = &o
	return &f
}

// TestGarbageCollectionCrashes runs for six days and crashes at every step of every pass.
//
//tier:long
func TestGarbageCollectionCrashes(t *testing.T) {
	for seed := range *histories {
		h := newHistory(t, seed, ObjectOptions{BackupKeep: gcTestKeep})
		h.maxShards = int(seed % 8)
		var crashes []*history
		h.must(h.db.Close())
		h.opts.Failpoint = func(name string) {
			if strings.HasPrefix(name, "gc-") {
				crashes = append(crashes, h.fork())
			}
		}
		h.open()
		kinds := map[bucket.Kind]bool{}
		for day := range 6 {
			if h.workForADay(); day == 1 {
				h.split()
				h.sync()
			}
			deleted, err := h.collect()
			if err := errors.Join(err, h.checkKept(h.store, day == 5)); err != nil {
				t.Fatalf("seed %d, day %d: %v", seed, day, err)
			}
			h.release()
			for _, name := range deleted {
				key, _ := bucket.ParseKey(name)
				kinds[key.Kind] = true
			}
		}
		if len(kinds) != 4 || !errors.Is(restoreAndCompare(h.store, h.points[0]), ErrNotRecoverable) {
			t.Fatalf("seed %d: deleted objects of the kinds %v", seed, kinds)
		}
		for i, crash := range crashes {
			err := crash.checkKept(crash.store, false)
			if i%8 == 0 { // continue with the next pass
				crash.open()
				crash.workForADay()
				_, gcErr := crash.collect()
				err = errors.Join(err, gcErr, crash.checkKept(crash.store, false))
			}
			if err != nil {
				t.Fatalf("seed %d, crash %d of %d: %v", seed, i, len(crashes), err)
			}
		}
	}
}

// withMarkedGarbage returns a history whose next pass is due, and would delete objects.
func withMarkedGarbage(t *testing.T) *history {
	h := newHistory(t, 3, ObjectOptions{BackupKeep: gcTestKeep})
	for range 3 {
		h.workForADay()
	}
	h.restart()
	if deleted, err := h.collect(); err != nil || len(deleted) > 0 || h.release().Objects == 0 {
		t.Fatalf("the first pass deleted %v, or marked nothing: %v", deleted, err)
	}
	h.workForADay()
	return h
}

func TestGarbageCollectionDeletesNothingInDoubt(t *testing.T) {
	fail := func(h *history, method objstoretest.Method, key string, f objstoretest.Fault) {
		h.store.Inject(func(_ context.Context, r objstoretest.Request) objstoretest.Fault {
			if r.Method == method && r.Key == key {
				return f
			}
			return objstoretest.Fault{}
		})
	}
	newestState := func(h *history) string { return slices.Max(h.keys(bucket.KindState)) }
	foreignClaim := func(h *history) {
		h.put(h.store, bucket.Key{Store: h.db.replicator.Owner.StoreID(), Kind: bucket.KindClaim, Seq: 1, ID: bucket.NewID()}.String(), "")
	}
	base := withMarkedGarbage(t)
	for name, doubt := range map[string]func(h *history){
		"none": func(*history) {},
		"incomplete listing": func(h *history) {
			fail(h, objstoretest.List, h.db.replicator.Owner.StoreID()+"/", objstoretest.Fault{Err: errors.New("timeout")})
		},
		"state times out": func(h *history) {
			fail(h, objstoretest.Get, newestState(h), objstoretest.Fault{Err: errors.New("timeout")})
		},
		"state is archived": func(h *history) {
			fail(h, objstoretest.Get, newestState(h), objstoretest.Fault{Err: objstore.ErrArchived})
		},
		"state is corrupt": func(h *history) { h.put(h.store, newestState(h), strings.Repeat("x", 100)) },
		"state is truncated": func(h *history) {
			fail(h, objstoretest.Get, newestState(h), objstoretest.Fault{Change: func(b []byte) []byte { return b[:len(b)-1] }})
		},
		"second owner": foreignClaim,
		"second owner during the pass": func(h *history) {
			h.db.opts.Failpoint = func(name string) {
				if name == "gc-before-delete" {
					foreignClaim(h)
				}
			}
		},
		"clock jumped": func(h *history) {
			h.must(h.db.Close())
			h.clock.Advance(365 * 24 * time.Hour)
			h.open()
		},
	} {
		h := base.fork()
		h.open()
		doubt(h)
		if deleted, err := h.collect(); len(deleted) > 0 != (name == "none") {
			t.Errorf("%s: deleted %v: %v", name, deleted, err)
		}
	}
}

// TestGarbageCollectionWithWrongClock runs for days with a clock that is a year ahead of the object store's.
func TestGarbageCollectionWithWrongClock(t *testing.T) {
	h := newHistory(t, 8, ObjectOptions{BackupKeep: 30 * 24 * time.Hour})
	h.workForADay()
	h.workForADay()
	points := h.points
	h.must(h.db.Close())
	ahead := timerlessClock{clock.NewManual(h.clock.Now().Add(365 * 24 * time.Hour))}
	h.opts.Clock = ahead
	h.open()
	for range 5 {
		ahead.Advance(replicator.GCInterval)
		h.must(h.db.Flush(t.Context()))
		h.sync()
		if deleted := h.nextDay(); len(deleted) > 0 {
			t.Fatalf("deleted %v", deleted)
		}
	}
	if last := h.db.replicator.Collector.ReadState().Last; last.Before(h.clock.Now()) {
		t.Fatalf("the last pass was at %s", last)
	}
	for _, p := range points {
		h.must(restoreAndCompare(h.store, p))
	}
}

// TestGarbageCollectionKeepsNewestBackup stops all writes for longer than backups are kept.
func TestGarbageCollectionKeepsNewestBackup(t *testing.T) {
	h := withMarkedGarbage(t)
	id := h.db.replicator.Owner.StoreID()
	orphan := bucket.Key{Store: id, Kind: bucket.KindFile, ID: strings.Repeat("a", 64)}
	uploading, otherStore := orphan, orphan
	uploading.Seq, otherStore.Store = 1000, bucket.NewID()
	kept := []string{uploading.String(), otherStore.String(), "notes.txt", id + "/notes.txt", id + "/log/notes.txt", orphan.String() + ".bak"}
	for _, key := range append(kept, orphan.String()) {
		h.put(h.store, key, "x")
	}
	if slices.Contains(h.nextDay(), orphan.String()) || !slices.Contains(h.nextDay(), orphan.String()) {
		t.Fatal("the orphan was not deleted a day after it was found")
	}
	for range 3 {
		h.release()
		h.nextDay()
	}
	h.must(errors.Join(h.checkKept(h.store, false), restoreAndCompare(h.store, h.points[len(h.points)-1])))
	if states := h.keys(bucket.KindState); len(states) > 2*h.opts.Shards || len(h.keys(bucket.KindMeta)) != 1 {
		t.Fatalf("kept %v and %v", states, h.keys(bucket.KindMeta))
	}
	for _, key := range kept {
		if len(h.store.Objects(key)) == 0 {
			t.Errorf("%s was deleted", key)
		}
	}
}

// TestGarbageCollectionListsOncePerDay also covers restarts and failed passes.
func TestGarbageCollectionListsOncePerDay(t *testing.T) {
	h := withMarkedGarbage(t)
	listings := 0
	h.store.Inject(func(_ context.Context, r objstoretest.Request) (f objstoretest.Fault) {
		if r.Method == objstoretest.List && strings.Count(r.Key, "/") < 2 {
			if listings++; listings == 2 {
				f.Err = errors.New("timeout")
			}
		}
		return f
	})
	for hour := range 3 * 24 {
		if hour%5 == 0 {
			h.must(h.db.Close())
			h.open()
		}
		if _, err := h.collect(); listings != hour/24+1 || err != nil != (hour == 24) || h.db.ObjectStatus().GCFailing != (hour == 24) {
			t.Fatalf("%d listings after %d hours: %v", listings, hour, err)
		}
		h.clock.Advance(time.Hour)
	}
}

// replicaUses reports the tier objects of other replicas.
type replicaUses struct {
	Peers
	uses []ObjectUse
	err  error
}

func (r *replicaUses) ObjectUses(context.Context) ([]ObjectUse, error) { return r.uses, r.err }

func TestGarbageCollectionOfTierObjects(t *testing.T) {
	h := &history{t: t, fs: vfs.NewMem(), clock: timerlessClock{clock.NewManual(start)}}
	h.store, h.opts = objstoretest.NewMem(h.clock.Now), memOptions(h.fs)
	h.opts.Clock, h.opts.Objects = h.clock, ObjectOptions{Store: h.store, TierAfter: 60 * 24 * time.Hour}
	h.open()
	id, err := h.db.replicator.Owner.Confirm(t.Context())
	h.must(err)
	object := func(shard int, seal uint64) string {
		key := bucket.Key{Store: id, Kind: bucket.KindTier, Shard: shard, Seq: seal, ID: bucket.NewID()}.String()
		h.put(h.store, key, "x")
		return key
	}
	orphan, replaced, current, open := object(0, 5), object(0, 5), object(0, 10), object(0, 15)
	object(1, 5) // No replica of this shard reports.
	use := func(closed uint64, keys ...string) ObjectUse {
		return ObjectUse{ObjectUse: shard.ObjectUse{Keys: keys, Closed: closed}}
	}
	replicas := &replicaUses{Peers: h.db.committer.Peers()}
	h.db.committer = withPeers{h.db.committer, replicas}
	for i, step := range []struct {
		uses []ObjectUse
		err  error
		want []string
	}{
		{uses: []ObjectUse{use(20, current)}, err: errors.New("node n3 is down")},
		{uses: []ObjectUse{use(20, current), use(7, replaced)}, want: []string{orphan}},
		{uses: []ObjectUse{use(20, current), use(14, current)}, want: []string{replaced}},
		{uses: []ObjectUse{use(20, current), use(20, current)}, want: []string{open}},
	} {
		replicas.uses, replicas.err = step.uses, step.err
		if first, second := h.nextDay(), h.nextDay(); len(first) > 0 || !slices.Equal(second, step.want) {
			t.Fatalf("step %d: deleted %v and then %v, want %v", i, first, second, step.want)
		}
	}
}

// TestConcurrentCollectors runs a second collector with the same marks during various steps of the first, as a
// deposed leader would.
func TestConcurrentCollectors(t *testing.T) {
	base := withMarkedGarbage(t)
	for step, reached := 1, true; reached; step += 4 {
		h, steps := base.fork(), 0
		h.open()
		stale := h.db.replicator.Collector.ReadState()
		h.db.opts.Failpoint = func(string) {
			if steps++; steps == step {
				if err := replicator.NewCollector(h.db.replicator.Owner).Pass(t.Context(), stale); !errors.Is(err, model.ErrConflict) {
					t.Errorf("the second collector returned %v", err)
				}
			}
		}
		deleted, err := h.collect()
		if err = errors.Join(err, h.checkKept(h.store, false)); err != nil || len(deleted) == 0 {
			t.Fatalf("step %d: deleted %v: %v", step, deleted, err)
		}
		reached = steps >= step
	}
}

// TestGarbageCollectionWaitsAfterStart runs the background loops while a pass is overdue.
func TestGarbageCollectionWaitsAfterStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := withMarkedGarbage(t)
		h.must(errors.Join(h.db.Maintain(t.Context()), h.db.Close()))
		h.opts.Clock = h.clock.Manual
		h.open()
		oldest := slices.Min(h.keys(bucket.KindState))
		for minute := range 61 {
			synctest.Wait()
			if deleted := len(h.store.Objects(oldest)) == 0; deleted != (minute == 60) {
				t.Fatalf("after %d minutes, the expired state is deleted: %t", minute, deleted)
			}
			h.clock.Advance(time.Minute)
		}
	})
}

// TestGarbageCollectionWithTier replaces tier objects every day. The server and all kept backups must stay
// complete, and the restored directories must work without the object store.
//
//tier:long
func TestGarbageCollectionWithTier(t *testing.T) {
	for _, keep := range []time.Duration{gcTestKeep, 0} {
		h := newHistory(t, 10, ObjectOptions{BackupKeep: gcTestKeep})
		if keep == 0 {
			h.store = objstoretest.NewMem(h.clock.Now)
		}
		h.must(h.db.Close())
		h.opts.Objects = ObjectOptions{Store: h.store, BackupKeep: keep, TierAfter: 60 * 24 * time.Hour}
		h.open()
		deletedObjects := 0
		for day := range 6 {
			for i := range 4 {
				h.writeAt(start.AddDate(0, 0, -120).Add(time.Duration(4*day+i) * time.Minute))
			}
			h.must(errors.Join(h.db.Flush(t.Context()), h.db.Maintain(t.Context()), h.db.MaintainTier(t.Context())))
			if day == 1 || day == 4 {
				h.split()
			}
			if h.deleteSeries(); keep > 0 {
				h.sync()
			}
			for _, key := range h.nextDay() {
				deletedObjects += strings.Count(key, "/tier/")
			}
			h.release()
			h.must(h.db.Close())
			h.opts.Objects.CacheBytes = -1
			h.open()
			if err := compareDB(h.db, h.now); err != nil {
				t.Fatalf("keep %s, day %d: %v", keep, day, err)
			}
			if keep > 0 {
				h.must(h.checkKept(h.store, day == 5))
			}
		}
		if deletedObjects == 0 || h.db.Stats().Tier.Blocks == 0 {
			t.Fatalf("keep %s: deleted %d tier objects, and the tier has %+v", keep, deletedObjects, h.db.Stats().Tier)
		}
		if keep > 0 {
			for _, key := range h.keys(bucket.KindTier) {
				h.put(h.store, key, "x")
			}
			if problems, err := problemsOf(h.store); restoreAndCompare(h.store, pastPoint{}) == nil || err == nil && len(problems) == 0 {
				t.Fatal("corrupt tier objects were not detected")
			}
		}
	}
}
