package shard

import (
	"bytes"
	"context"
	"errors"
	"math"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The first cold window of a pairWorld that has no samples yet.
const windowMin, windowMax = 108 * pair.Bucket, 120*pair.Bucket - 1

// newFullWindow returns replicas that have flushed samples for one cold window.
func newFullWindow(t *testing.T, replicas int) *tierWorld {
	w := newTierWorld(newPairWorld(t, 1, replicas))
	w.now = windowMax + 40*pair.Bucket
	w.apply(w.encode(w.batch(windowMin, windowMax-time.Minute.Milliseconds())))
	for _, r := range w.replicas {
		w.settle(r)
	}
	return w
}

func (w *tierWorld) inject(method objstoretest.Method, f objstoretest.Fault) {
	w.store.Inject(func(_ context.Context, r objstoretest.Request) objstoretest.Fault {
		if r.Method == method {
			return f
		}
		return objstoretest.Fault{}
	})
}

func (w *tierWorld) wantDue(want ...DueSeal) {
	w.t.Helper()
	w.offline("maintenance", func() { w.settle(w.replicas[0]) })
	if got, err := w.replicas[0].DueSeals(math.MaxInt64); err != nil || !slices.Equal(got, want) {
		w.t.Fatalf("after entry %d, DueSeals = %v, %v; want %v", len(w.log), got, err, want)
	}
}

func flipLastBit(b []byte) []byte {
	b[len(b)-1] ^= 1
	return b
}

func TestUploadDetectsWrongBytes(t *testing.T) {
	w := newFullWindow(t, 1)
	r := w.replicas[0]
	w.apply(AppendSealOp(nil, windowMin, windowMax))
	for _, method := range []objstoretest.Method{objstoretest.Put, objstoretest.Get} {
		for _, change := range []func([]byte) []byte{flipLastBit, func(b []byte) []byte { return b[:len(b)/2] }} {
			w.inject(method, objstoretest.Fault{Change: change})
			if _, err := w.upload(r); !errors.Is(err, model.ErrObjectStore) || model.IsDamage(err) {
				t.Errorf("an upload with a faulty %s returned %v", method, err)
			}
		}
	}
	w.offline("a read", func() { w.checkWhole(r) })
	names, err := r.fs.List(r.Shard.opts.ColdDir)
	if w.must(err); !r.Sound() || slices.ContainsFunc(names, func(n string) bool { return strings.Contains(n, stagedSuffix) }) {
		t.Errorf("sound: %t, files: %v", r.Sound(), names)
	}
}

// TestAdoptionDoesNotRestoreSamples removes whole local blocks before the object replaces the others. No
// block needs the log entry after that, but the object does.
func TestAdoptionDoesNotRestoreSamples(t *testing.T) {
	w := newTierWorld(newPairWorld(t, 1, 1))
	r := w.replicas[0]
	w.now = windowMax
	w.apply(w.encode(w.batch(windowMin, windowMax-time.Minute.Milliseconds())), AppendSealOp(nil, windowMin, windowMax))
	u, err := w.upload(r)
	w.must(err)
	w.apply(u.Op)
	w.drop(w.cut, windowMin+6*pair.Bucket-1)
	w.apply(AppendKeepOp(nil, w.cut, windowMin+6*pair.Bucket-1))
	w.settle(r)
	w.must(errors.Join(r.SyncObjects(t.Context(), true), u.Close()))
	if w.checkWhole(r); r.Stats().Objects.Blocks != 1 {
		t.Errorf("the shard has %+v", r.Stats().Objects)
	}
}

// TestAdoptionKeepsBlocksUntilVerified also checks that a delete after the seal applies to the object.
func TestAdoptionKeepsBlocksUntilVerified(t *testing.T) {
	w := newFullWindow(t, 2)
	r := w.replicas[1]
	w.apply(AppendSealOp(nil, windowMin, windowMax))
	u, err := w.upload(w.replicas[0])
	w.must(err)
	w.apply(w.delete(one("s", "1"), math.MinInt64, math.MaxInt64), AppendPurgeOp(nil), u.Op)
	w.must(u.Close())
	w.settle(r)
	for _, f := range []objstoretest.Fault{{Err: errors.New("connection refused")}, {Err: objstore.ErrDenied}, {Change: flipLastBit}} {
		w.inject(objstoretest.Get, f)
		err := r.SyncObjects(t.Context(), true)
		if st := r.Stats().Objects; !errors.Is(err, model.ErrObjectStore) || st != (ObjectStats{Windows: 1, Pending: 1}) {
			t.Errorf("SyncObjects returned %v and left %+v", err, st)
		}
		w.offline("a read", func() { w.settle(r); w.checkWhole(r) })
	}
	w.store.Inject(nil)
	w.must(r.SyncObjects(t.Context(), true))
	if w.checkWhole(r); r.Stats().Objects.Bytes != u.Object.Size {
		t.Errorf("%+v after adopting an object of %d bytes", r.Stats().Objects, u.Object.Size)
	}
}

// TestAbandoningAnAdoptedSeal covers an uploader that does not learn that its adoption was committed.
func TestAbandoningAnAdoptedSeal(t *testing.T) {
	w := newFullWindow(t, 1)
	r := w.replicas[0]
	w.apply(AppendSealOp(nil, windowMin, windowMax))
	open, _ := r.OpenSeal()
	u, err := w.upload(r)
	w.must(err)
	w.apply(u.Op)
	if w.apply(AppendUnsealOp(nil, open)); len(r.Seals()) != 1 {
		t.Errorf("the seals are %+v", r.Seals())
	}
}

//tier:basic,arm64
func TestHashSealDetectsDivergence(t *testing.T) {
	w := newFullWindow(t, 2)
	w.log = append(w.log, nil)
	for i, r := range w.replicas {
		_, err := r.Apply(uint64(len(w.log)), AppendDeleteOp(PayloadHeader(nil), one("s", "0"), windowMin, windowMin+int64(i)*2*time.Minute.Milliseconds()))
		w.must(err)
	}
	w.apply(AppendSealOp(nil, windowMin, windowMax))
	u, err := w.upload(w.replicas[0])
	w.must(err)
	w.flush(w.replicas[1])
	if sum, err := w.replicas[1].HashSeal(t.Context(), uint64(len(w.log))); err != nil || sum == u.Object.Content {
		t.Errorf("a replica with other samples has the hash %x, %v; the upload has %x", sum, err, u.Object.Content)
	}
}

//tier:basic,arm64
func TestReplicaHashCoversLateSamples(t *testing.T) {
	w := newFullWindow(t, 1)
	w.tierAll()
	_, before, err := w.replicas[0].Hash(t.Context())
	w.must(err)
	w.apply(w.encode(scrapes(windowMin, 1)))
	if _, after, err := w.replicas[0].Hash(t.Context()); err != nil || after == before {
		t.Errorf("the hash is %x before and %x, %v after a late sample", before, after, err)
	}
}

func TestDueSeals(t *testing.T) {
	w := newFullWindow(t, 1)
	window := DueSeal{TimeRange: model.TimeRange{MinT: windowMin, MaxT: windowMax}}
	if due, err := w.replicas[0].DueSeals(windowMax); err != nil || len(due) > 0 {
		t.Fatalf("a window that is too new is due: %v, %v", due, err)
	}
	reseal := func(want DueSeal) {
		t.Helper()
		w.wantDue(want)
		w.tierAll()
		w.wantDue()
		w.checkWhole(w.replicas[0])
	}
	reseal(window)

	w.apply(w.encode(w.batch(windowMin, windowMin+time.Minute.Milliseconds())))
	w.wantDue()
	w.apply(w.encode(w.batch(windowMin, windowMin+2*pair.Bucket)))
	reseal(DueSeal{window.TimeRange, true})

	w.apply(w.delete(one("s", "0"), windowMin, windowMin+2*time.Minute.Milliseconds()))
	w.wantDue()
	w.apply(AppendPurgeOp(nil))
	w.flush(w.replicas[0])
	if _, err := w.replicas[0].Purge(t.Context()); !errors.Is(err, ErrSealed) {
		t.Errorf("Purge returned %v before the object was replaced", err)
	}
	reseal(window)

	w.apply(w.delete(one("s", "0"), windowMin, windowMax))
	reseal(window)

	w.apply(w.retain(math.MinInt64, class("1", windowMin+pair.Bucket)))
	w.wantDue()
	w.apply(w.retain(math.MinInt64, class("1", windowMax+1)))
	reseal(window)

	w.dedup(windowMax + 1)
	w.apply(AppendDedupOp(nil, windowMax+1, senderLabel))
	reseal(window)
	w.apply(AppendDedupOp(nil, windowMax+1+pair.Bucket, senderLabel))
	w.wantDue()

	w.apply(AppendCutOp(nil, windowMax+1))
	w.wantDue()
	if w.collect(); len(w.replicas[0].Blocks())+len(w.store.Objects("")) > 0 {
		t.Errorf("an expired window has the blocks %v and the objects %v", w.replicas[0].Blocks(), w.store.Objects(""))
	}
}

// TestDownsamplingSealsOnce checks that weekly entries do not rewrite an object whose remaining raw samples
// cannot be downsampled.
func TestDownsamplingSealsOnce(t *testing.T) {
	d := newDownsampleWorld(t, 3, 1)
	w, start := newTierWorld(d.pairWorld), int64(104*halfHour)
	d.now = start + 40*halfHour
	w.apply(d.write(start, start+6*halfHour), d.write(start+7*halfHour, start+7*halfHour+time.Minute.Milliseconds()))
	w.tierAll()
	raw := storedSamples(w.replicas[0].Shard)
	w.apply(d.downsample(Cutoffs{{T: start + 8*halfHour}}, senderLabel))
	if n := w.tierAll(); n != 1 || storedSamples(w.replicas[0].Shard) > raw*2/3 {
		t.Errorf("%d windows were sealed again, and %d of %d samples remain", n, storedSamples(w.replicas[0].Shard), raw)
	}
	for i := range int64(2) {
		w.apply(d.downsample(Cutoffs{{T: start + (10+i)*halfHour}}, senderLabel))
		w.wantDue()
	}
	d.check(w.replicas[0], true)
}

func TestSnapshotCopiesIndexAndRollups(t *testing.T) {
	w := newFullWindow(t, 2)
	w.tierAll()
	r := w.replicas[1]
	w.must(r.Wipe(t.Context()))
	w.offline("a snapshot", func() {
		w.borrow(r, w.replicas[0])
		w.must(r.SyncObjects(t.Context(), true))
	})
	if got, want := r.Stats(), w.replicas[0].Stats(); got.Objects != want.Objects || got.RollupBytes != want.RollupBytes || got.RollupBytes[Cold] == 0 {
		t.Errorf("the copy has %+v and %v bytes of rollups, the original %+v and %v", got.Objects, got.RollupBytes, want.Objects, want.RollupBytes)
	}
	w.checkWhole(r)
}

func TestLocalFilesAreRestoredFromTheStore(t *testing.T) {
	w := newFullWindow(t, 1)
	w.tierAll()
	r := w.replicas[0]
	want := r.Stats()
	for _, file := range []func(string) string{rollupName, path.Clean} {
		name := file(path.Join(r.Shard.opts.ColdDir, r.Blocks()[0].Name))
		w.must(errors.Join(r.Close(), vfs.WriteFile(r.fs, name, []byte("garbage"))))
		w.offline("startup", func() { w.open(r); w.settle(r) })
		w.must(r.SyncObjects(t.Context(), true))
		if w.checkWhole(r); !r.Sound() || r.Stats().BlockBytes != want.BlockBytes {
			t.Errorf("after %s was overwritten, there are %v bytes instead of %v", name, r.Stats().BlockBytes, want.BlockBytes)
		}
	}
}

func TestRebuildKeepsTieredBlocks(t *testing.T) {
	w := newFullWindow(t, 1)
	w.tierAll()
	r := w.replicas[0]
	want := r.ObjectUse().Keys
	w.must(errors.Join(r.Close(), r.fs.Remove(path.Join(r.opts.Dir, manifestName))))
	w.offline("a rebuild", func() {
		_, err := Rebuild(r.opts, 1, func(_ uint64, least uint32) (uint32, error) { return least, nil })
		w.must(err)
		w.open(r)
		w.settle(r)
		w.must(r.SyncObjects(t.Context(), true))
	})
	if w.checkWhole(r); !slices.Equal(r.ObjectUse().Keys, want) || r.Stats().Objects.Blocks != 1 {
		t.Errorf("the rebuilt shard has %+v and uses %v, want %v", r.Stats().Objects, r.ObjectUse().Keys, want)
	}
}

func TestLostObjects(t *testing.T) {
	w := newFullWindow(t, 1)
	r := w.replicas[0]
	w.apply(AppendSealOp(nil, windowMin, windowMax))
	u, err := w.upload(r)
	w.must(err)
	w.apply(u.Op)
	w.flush(r)
	w.must(errors.Join(u.Close(), w.store.Delete(t.Context(), u.Object.Key)))
	if err := r.SyncObjects(t.Context(), true); !errors.Is(err, objstore.ErrNotFound) {
		t.Fatalf("SyncObjects returned %v", err)
	}
	w.wantDue(DueSeal{TimeRange: model.TimeRange{MinT: windowMin, MaxT: windowMax}}) // from the local blocks
	w.apply(AppendSealOp(nil, windowMin, windowMax))
	u, err = w.upload(r)
	w.must(errors.Join(err, u.Close()))
	w.apply(u.Op)
	w.tierAll()
	w.checkWhole(r)

	// Without a local copy, the window can only be deleted.
	w.must(w.store.Delete(t.Context(), u.Object.Key))
	w.apply(w.delete(one("__name__", "m"), windowMin, windowMax))
	w.offline("deleting a lost object", func() { w.tierAll() })
	if len(r.Blocks()) > 0 {
		t.Errorf("blocks remain: %v", r.Blocks())
	}
}

// TestUnprotectedBlockIsDownloaded covers a replica that is copied while the tier is turned off.
func TestUnprotectedBlockIsDownloaded(t *testing.T) {
	w := newFullWindow(t, 1)
	w.tierAll()
	r := w.replicas[0]
	w.apply(AppendUnsealOp(nil, r.Seals()[0]), w.encode(w.batch(windowMin, windowMin+pair.Bucket)))
	w.offline("maintenance", func() { w.settle(r) })
	if _, _, err := r.Hash(t.Context()); !errors.Is(err, model.ErrUnavailable) {
		t.Errorf("Hash returned %v", err)
	}
	w.collect()
	w.must(r.SyncObjects(t.Context(), true))
	w.collect()
	w.offline("a read", func() { w.checkWhole(r) })
}

func sampleSeal() []byte {
	object := &ObjectRef{Key: "store/tier/0/1-a", Size: 4096, SHA256: strings.Repeat("ab", 32), Content: 1 << 60}
	block := &BlockRef{Object: object, MinT: -5, MaxT: 90, Samples: 12, FromIndex: 1, ToIndex: 1, DedupedTo: math.MinInt64}
	return AppendUnsealOp(appendAdoptOp(appendAdoptOp(AppendSealOp(PayloadHeader(nil), -100, 99), 1, block), 1, nil), Seal{Index: 7, Adopted: 9})
}

// FuzzSeal checks that the seals of any accepted entry survive a manifest.
func FuzzSeal(f *testing.F) {
	f.Add(sampleSeal())
	f.Fuzz(func(t *testing.T, payload []byte) {
		h := newHead(&Symbols{})
		_, applyErr := h.apply(1, payload)
		if _, err := Walk(payload, func(Brought) {}); (err == nil) != (applyErr == nil) && !bytes.ContainsAny(payload, "WD") {
			t.Fatalf("apply returned %v, but Walk %v", applyErr, err)
		}
		encoded, err := encodeManifest(&Manifest{Seals: h.state().seals})
		if err != nil {
			t.Fatal(err)
		}
		if m, err := decodeManifest("fuzz", encoded); err != nil || !m.Seals.equal(h.state().seals) {
			t.Fatalf("the seals %+v were decoded with the error %v", h.state().seals, err)
		}
	})
}
