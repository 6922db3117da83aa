package block

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// pagePerSeries returns a fixture of n series, each of which fills one uncompressed chunk page.
func pagePerSeries(t testing.TB, n int) *tieredFixture {
	rng, in := rand.NewChaCha8([32]byte{}), make([]sample, n)
	for i := range in {
		data := make([]byte, chunkPageSize)
		_, _ = rng.Read(data) // never fails
		in[i] = sample{key: model.AppendKey(nil, labels.FromStrings("n", fmt.Sprintf("%05d", i))),
			chunks: []chunkIn{{meta: ChunkMeta{Kind: chunk.Blobs, Count: 1}, data: opaqueChunk(data)[:chunkPageSize]}}}
	}
	return newTieredFixture(t, 0, in)
}

func every(step, from, to int) (ords []int) {
	for ord := from; ord < to; ord += step {
		ords = append(ords, ord)
	}
	return ords
}

// read reads series with a plan, and returns those that failed and the first error.
func (f *tieredFixture) read(ctx context.Context, r *Reader, ords []int) (failed []int, first error) {
	var requests Requests
	defer requests.Close()
	r = r.WithPlan(ctx, requests.NewPlan(func(_ context.Context, add func(*Reader, *ChunkMeta)) {
		for _, ord := range ords {
			_, _, metas, _ := r.Series(uint32(ord), nil, nil)
			add(r, &metas[0])
		}
	}))
	for _, ord := range ords {
		if err := sameSeries(r, ord, &f.in[ord]); err != nil {
			if failed = append(failed, ord); first == nil {
				first = err
			}
		}
	}
	return failed, first
}

// mustRead reads series with a plan and checks the number of requests.
func (f *tieredFixture) mustRead(t *testing.T, b *Bucket, ords []int, requests int) model.ObjectCounts {
	t.Helper()
	before, reads := f.gets(), &model.ObjectReads{}
	if _, err := f.read(model.WithObjectReads(t.Context(), reads), f.openIn(t, b), ords); err != nil {
		t.Fatal(err)
	}
	counts := reads.Take()
	if got := f.gets() - before; got != requests || counts.Requests != int64(requests) {
		t.Errorf("%d requests were made and %d reported; want %d", got, counts.Requests, requests)
	}
	return counts
}

func (f *tieredFixture) inject(fault objstoretest.Fault) {
	f.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault { return fault })
}

func diskCache(bytes int64) BucketOptions {
	return BucketOptions{FS: vfs.NewMem(), CacheDir: "cache", CacheBytes: bytes}
}

func TestPlanMergesRanges(t *testing.T) {
	f := pagePerSeries(t, 400) // 12.5 MiB
	backward := every(1, 0, 400)
	slices.Reverse(backward)
	for name, c := range map[string]struct {
		ords            []int
		requests, pages int
	}{
		"all":        {every(1, 0, 400), 2, 400},
		"backward":   {backward, 2, 400},
		"small gaps": {every(10, 0, 101), 1, 101},
		"large gaps": {every(20, 0, 400), 20, 20},
	} {
		t.Run(name, func(t *testing.T) {
			_, b := f.open(t, diskCache(1<<30))
			if got := f.mustRead(t, b, c.ords, c.requests).Bytes / chunkPageSize; got != int64(c.pages) {
				t.Errorf("downloaded %d pages, want %d", got, c.pages)
			}
			f.mustRead(t, b, c.ords, 0)
		})
	}
	t.Run("sequential", func(t *testing.T) {
		r, b := f.open(t, diskCache(1<<30))
		before := f.gets()
		if _, err := f.read(Sequential(t.Context()), r, every(1, 0, 400)); err != nil || f.gets()-before != 4 || b.Stats() != (BucketStats{}) {
			t.Errorf("%d requests, %+v, %v; want 4 that bypass the cache", f.gets()-before, b.Stats(), err)
		}
	})
}

// TestConcurrentPlans checks that queries share requests, and that 32 of them are in flight at a time.
func TestConcurrentPlans(t *testing.T) {
	f := pagePerSeries(t, 18*40)
	synctest.Test(t, func(t *testing.T) {
		var inFlight atomic.Int64
		f.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault {
			if inFlight.Add(1) > maxRequests {
				t.Error("too many requests are in flight")
			}
			time.Sleep(time.Second)
			inFlight.Add(-1)
			return objstoretest.Fault{}
		})
		_, b := f.open(t, diskCache(1<<30))
		var wg sync.WaitGroup
		for range 5 {
			r := f.openIn(t, b)
			wg.Go(func() {
				if _, err := f.read(t.Context(), r, every(18, 0, len(f.in))); err != nil {
					t.Error(err)
				}
			})
		}
		if synctest.Wait(); inFlight.Load() != maxRequests {
			t.Errorf("%d requests are in flight", inFlight.Load())
		}
		if wg.Wait(); f.gets() != 40 {
			t.Errorf("%d requests for 40 ranges", f.gets())
		}
	})
}

func TestCanceledQueryDoesNotFailOthers(t *testing.T) {
	f := pagePerSeries(t, 3)
	synctest.Test(t, func(t *testing.T) {
		f.store.Inject(func(ctx context.Context, _ objstoretest.Request) objstoretest.Fault {
			if f.gets() == 1 {
				<-ctx.Done()
			}
			return objstoretest.Fault{Err: ctx.Err()}
		})
		r, _ := f.open(t, BucketOptions{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		first := make(chan error)
		go func() { _, err := f.read(ctx, r, []int{0}); first <- err }()
		synctest.Wait()
		if _, err := f.read(t.Context(), r, []int{0}); err != nil {
			t.Errorf("the second query failed: %v", err)
		}
		if err := <-first; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the first query returned %v", err)
		}
	})
}

func TestBucketFaults(t *testing.T) {
	f := pagePerSeries(t, 40)
	const page = chunkPageSize + sectionFixed
	change := func(fn func([]byte) []byte) objstoretest.Fault { return objstoretest.Fault{Change: fn} }
	for name, c := range map[string]struct {
		fault objstoretest.Fault
		text  string
	}{
		"missing":   {objstoretest.Fault{Err: objstore.ErrNotFound}, "lifecycle rule of the bucket has probably deleted"},
		"archived":  {objstoretest.Fault{Err: objstore.ErrArchived}, "archive storage class"},
		"I/O error": {objstoretest.Fault{Err: errors.Join(syscall.EIO, fs.ErrNotExist)}, "input/output error"},
		"truncated": {change(func(b []byte) []byte { return b[:len(b)-1] }), "incomplete response"},
		"zeros":     {change(func(b []byte) []byte { clear(b); return b }), "wrong bytes"},
		"shifted":   {change(func(b []byte) []byte { copy(b, slices.Concat(b[page:], b[:page])); return b }), "wrong bytes"},
	} {
		for mode, ctx := range map[string]context.Context{"planned": t.Context(), "sequential": Sequential(t.Context())} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				r, b := f.open(t, diskCache(1<<30))
				f.inject(c.fault)
				before, ords := f.gets(), every(1, 0, 10)
				failed, err := f.read(ctx, r, ords)
				if len(failed) != 10 || !errors.Is(err, model.ErrObjectStore) || !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), c.text) ||
					model.IsDamage(err) || errors.Is(err, fs.ErrNotExist) {
					t.Errorf("series %v failed with %v", failed, err)
				}
				if s := b.Stats(); s.CacheDiskBytes+s.CacheMemoryBytes > 0 || s.Failures != 10 || mode == "planned" && f.gets()-before > 2*maxBadPages+2 {
					t.Errorf("%d requests, %+v", f.gets()-before, s)
				}
				f.inject(objstoretest.Fault{})
				f.mustRead(t, b, ords, 1)
			})
		}
	}
}

func TestCorruptPage(t *testing.T) {
	f := pagePerSeries(t, 20)
	f.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault {
		return objstoretest.Fault{Change: func(b []byte) []byte {
			if f.gets() == 1 {
				b[len(b)/2]++
			}
			return b
		}}
	})
	_, b := f.open(t, diskCache(1<<30))
	if got := f.mustRead(t, b, every(1, 0, 20), 2).Bytes / chunkPageSize; got != 21 {
		t.Errorf("downloaded %d pages; want the invalid one twice", got)
	}
	f.data[bytes.Index(f.data, f.in[7].chunks[0].data)]++
	if err := f.store.Put(t.Context(), f.object.Key, bytes.NewReader(f.data), f.object.Size); err != nil {
		t.Fatal(err)
	}
	r, _ := f.open(t, diskCache(1<<30))
	if failed, err := f.read(t.Context(), r, every(1, 0, 20)); !slices.Equal(failed, []int{7}) || !errors.Is(err, model.ErrObjectStore) {
		t.Errorf("series %v failed with %v; want only 7", failed, err)
	}
}

// TestUnresponsiveStore uses virtual time.
func TestUnresponsiveStore(t *testing.T) {
	f := pagePerSeries(t, 18*40)
	f.store.Inject(func(ctx context.Context, _ objstoretest.Request) objstoretest.Fault {
		<-ctx.Done()
		return objstoretest.Fault{Err: ctx.Err()}
	})
	synctest.Test(t, func(t *testing.T) {
		r, b := f.open(t, diskCache(1<<30))
		start := time.Now()
		var wg sync.WaitGroup
		for i := range 10 { // 320 requests
			wg.Go(func() {
				if _, err := f.read(t.Context(), r, every(18, i, len(f.in))); err == nil || !strings.Contains(err.Error(), "timed out after 10s") {
					t.Errorf("got %v", err)
				}
			})
		}
		if wg.Wait(); time.Since(start) > 2*b.timeout {
			t.Errorf("the queries failed after %s", time.Since(start))
		}

		ctx, cancel := context.WithTimeout(model.AllowOmissions(t.Context()), 4*time.Second)
		defer cancel()
		for shard := range 3 {
			if _, err := f.read(ctx, r, []int{shard}); !errors.Is(err, model.ErrObjectStore) {
				t.Errorf("a partial read returned %v", err)
			}
		}
		if deadline, _ := ctx.Deadline(); time.Until(deadline) != time.Second {
			t.Errorf("a partial read has %s left", time.Until(deadline))
		}
	})
}

func cacheFiles(t *testing.T, o BucketOptions) (names []string, size int64) {
	t.Helper()
	names, err := o.FS.List(o.CacheDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		size += int64(len(fileBytes(t, o.FS, o.CacheDir+"/"+name)))
	}
	return names, size
}

func TestDiskCache(t *testing.T) {
	f, o, ords := pagePerSeries(t, 100), diskCache(1<<30), every(20, 0, 100)
	_, b := f.open(t, o)
	f.mustRead(t, b, ords, 5)
	own, _ := cacheFiles(t, o)
	foreign := []string{"0-0-1-1.range", "notes.txt", own[0] + ".bak"}
	for _, name := range foreign {
		putFile(t, o.FS, "cache/"+name, nil)
	}
	_, b = f.open(t, o)
	f.mustRead(t, b, ords, 0) // after a restart

	first, second := fileBytes(t, o.FS, "cache/"+own[0]), fileBytes(t, o.FS, "cache/"+own[1])
	putFile(t, o.FS, "cache/"+own[0], second)
	putFile(t, o.FS, "cache/"+own[1], second[:100])
	putFile(t, o.FS, "cache/"+own[2], make([]byte, len(first)))
	if err := o.FS.Remove("cache/" + own[3]); err != nil {
		t.Fatal(err)
	}
	if _, err := f.read(t.Context(), f.openIn(t, b), ords); err != nil || b.Stats().CacheErrors != 4 {
		t.Errorf("reading corrupt files: %v, %+v", err, b.Stats())
	}
	f.mustRead(t, b, ords, 0)

	o.CacheBytes = 600 << 10
	r, _ := f.open(t, o)
	if _, err := f.read(t.Context(), r, every(1, 0, 100)); err != nil {
		t.Fatal(err)
	}
	if _, size := cacheFiles(t, o); size == 0 || size > o.CacheBytes {
		t.Errorf("the cache has %d bytes, and a limit of %d", size, o.CacheBytes)
	}
	r.Evict()
	if names, _ := cacheFiles(t, o); !slices.Equal(names, slices.Sorted(slices.Values(foreign))) {
		t.Errorf("files after evicting the block: %v", names)
	}
}

func TestCacheYieldsDiskSpace(t *testing.T) {
	f, o := pagePerSeries(t, 100), diskCache(1<<30)
	o.Reserve = 1 << 30
	_, b := f.open(t, o)
	f.mustRead(t, b, every(1, 0, 50), 1)
	o.FS.(*vfs.MemFS).SetFree(0)
	b.ShrinkCache()
	f.mustRead(t, b, every(1, 0, 100), 1)
	f.mustRead(t, b, every(1, 0, 100), 0)
	if names, _ := cacheFiles(t, o); len(names) > 0 || b.Stats().CacheMemoryBytes < 100*chunkPageSize {
		t.Errorf("on a full disk, the cache has files %v and %+v", names, b.Stats())
	}
}
