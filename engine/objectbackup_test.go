package engine

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// uploader is an engine with continuous backup that runs in virtual time. Each write stores one value in
// all of its series, so the values identify the writes that a backup contains.
type uploader struct {
	*DB
	t       *testing.T
	fs      *vfs.MemFS
	store   *objstoretest.Mem
	adjust  func(*Options)
	written []int // acknowledged values
}

const uploaderShards, uploaderSeries = 2, 6

func newUploader(t *testing.T) *uploader {
	u := &uploader{t: t, fs: vfs.NewMem(), store: objstoretest.NewMem(time.Now)}
	u.open()
	return u
}

func (u *uploader) open() {
	u.t.Helper()
	o := &Options{FS: u.fs, Shards: uploaderShards, SegmentBytes: 64 << 10, MinFreeBytes: -1, Retention: -1,
		Objects: ObjectOptions{Store: u.store, Name: "mem", BackupKeep: 14 * 24 * time.Hour}}
	if u.adjust != nil {
		u.adjust(o)
	}
	db, err := Open("/data", o)
	u.must(err)
	u.DB = db
	u.t.Cleanup(func() { _ = db.Close() })
}

func (u *uploader) must(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

// copyDisk returns a stopped server on a copy of the data directory, with the same bucket.
func (u *uploader) copyDisk() *uploader {
	return &uploader{t: u.t, fs: u.fs.CrashClone(rand.New(rand.NewPCG(1, 1)), 0), store: u.store, written: slices.Clone(u.written)}
}

func (u *uploader) write(value int) {
	u.t.Helper()
	b := &model.Batch{}
	for k := range uploaderSeries {
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "m", "k", fmt.Sprint(k))), From: k, To: k + 1})
		b.T, b.V = append(b.T, 946684800_000+int64(value)), append(b.V, float64(value))
	}
	_, err := u.Append(u.t.Context(), b)
	u.must(err)
	u.written = append(u.written, value)
}

func (u *uploader) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (u *uploader) keys(store string, kind bucket.Kind) (keys []bucket.Key) {
	for _, o := range u.store.Objects(bucket.Prefix(store, kind)) {
		key, _ := bucket.ParseKey(o.Key)
		keys = append(keys, key)
	}
	return keys
}

// get reads from a clone, which has no faults and does not count requests.
func (u *uploader) get(key bucket.Key) []byte {
	u.t.Helper()
	b, err := objstore.ReadAll(u.t.Context(), u.store.Clone(), key.String(), bucket.MaxBytes)
	u.must(err)
	return b
}

// shipped returns a shard's entries in the bucket by index. Overlapping segments must agree.
func (u *uploader) shipped(store string, i int) map[uint64]bucket.Entry {
	u.t.Helper()
	entries := map[uint64]bucket.Entry{}
	for _, key := range u.keys(store, bucket.KindLog) {
		b := u.get(key)
		s, err := bucket.DecodeSegment(key, b)
		u.must(err)
		for _, c := range s.Sections {
			if c.Shard != i {
				continue
			}
			u.must(s.Entries(c, b[c.Offset:c.Offset+c.Size], func(e bucket.Entry) error {
				if old, ok := entries[e.Index]; ok && !bytes.Equal(old.Data, e.Data) {
					return fmt.Errorf("shard %d has two different entries %d", i, e.Index)
				}
				e.Data = bytes.Clone(e.Data)
				entries[e.Index] = e
				return nil
			}))
		}
	}
	return entries
}

// replay returns the values in a state and the log entries that follow it, up to the time until.
func (u *uploader) replay(key bucket.Key, until int64) (values []int) {
	u.t.Helper()
	state, err := bucket.DecodeState(key, u.get(key))
	u.must(err)
	fsys, ctx := vfs.NewMem(), u.t.Context()
	_, _, err = shard.Copier{FS: fsys}.CopyRemote(ctx, key.Shard, "/s", state.Offer, func(_ context.Context, name string, off int64, n int, use func([]byte) error) error {
		f := state.Files[slices.IndexFunc(state.Files, func(f bucket.File) bool { return f.Name == name })]
		b := u.get(f.Key)
		if fmt.Sprintf("%x", sha256.Sum256(b)) != f.Key.ID {
			return fmt.Errorf("%s has another hash", f.Key)
		}
		return use(b[off : off+int64(n)])
	})
	u.must(err)
	s, err := shard.Open(shard.Options{ID: key.Shard, Dir: "/s", FS: fsys})
	u.must(err)
	defer s.Close()
	entries := u.shipped(key.Store, key.Shard)
	for e, ok := entries[key.Index+1]; ok && e.Time <= until; e, ok = entries[e.Index+1] {
		_, err := s.Apply(e.Index, e.Data)
		u.must(err)
	}
	sel, err := s.Select(ctx, &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	u.must(err)
	defer sel.Close()
	if len(sel.Series) > 0 {
		var c model.Columns
		u.must(sel.Series[0].Read(&c))
		for _, v := range c.V {
			values = append(values, int(v))
		}
	}
	return values
}

// expect checks that each shard's newest state in the store, and the log after it, contain these values.
func (u *uploader) expect(store string, want []int) {
	u.t.Helper()
	newest := map[int]bucket.Key{}
	for _, key := range u.keys(store, bucket.KindState) {
		newest[key.Shard] = key
	}
	if len(newest) != uploaderShards {
		u.t.Fatalf("store %q has states of %d shards", store, len(newest))
	}
	for i, key := range newest {
		if got := u.replay(key, math.MaxInt64); !slices.Equal(got, want) {
			u.t.Fatalf("the backup of shard %d contains %v, want %v", i, got, want)
		}
	}
}

// expectCurrent checks that the backup contains every write and that the status says so.
func (u *uploader) expectCurrent() string {
	u.t.Helper()
	st := u.ObjectStatus()
	if st.Err != nil || !st.Restorable || st.RecoveryPointAge != 0 {
		u.t.Fatalf("status: %+v", st)
	}
	u.expect(st.Store, u.written)
	return st.Store
}

func (u *uploader) fail(err error) {
	u.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault { return objstoretest.Fault{Err: err} })
}

func (u *uploader) hang() {
	u.store.Inject(func(ctx context.Context, _ objstoretest.Request) objstoretest.Fault {
		return stall(ctx)
	})
}

// stall blocks a request until it is canceled, or until the store would give up for lack of progress.
func stall(ctx context.Context) objstoretest.Fault {
	ctx, cancel := context.WithTimeout(ctx, replicator.ClaimTimeout)
	defer cancel()
	<-ctx.Done()
	return objstoretest.Fault{Err: ctx.Err()}
}

func TestLogShippingLosesAtMostAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		if n := u.store.Requests(); n != 0 {
			t.Fatalf("Open made %d requests", n)
		}
		u.wait(5 * time.Second)
		store := u.expectCurrent()
		first := u.keys(store, bucket.KindState)
		var times []int64
		for value := range 40 {
			u.write(value)
			times = append(times, time.Now().UnixMilli())
			if value%11 == 10 {
				u.must(u.Flush(t.Context()))
			}
			u.wait(7100 * time.Millisecond)
			if got := u.replay(first[0], math.MaxInt64); len(got) < value-8 {
				t.Fatalf("the backup has %d of %d writes", len(got), value+1)
			} else if age := u.ObjectStatus().RecoveryPointAge; age != time.Duration(value+1-len(got))*7100*time.Millisecond {
				t.Fatalf("the recovery point is %v old, with %d of %d writes", age, len(got), value+1)
			}
		}
		u.must(u.Close()) // ships the rest
		u.must(Check("/data", &u.opts, func(path string, err error) { t.Errorf("%s: %v", path, err) }))
		for value, at := range times {
			key := first[value%uploaderShards]
			if before, after := u.replay(key, at-1), u.replay(key, at); len(before) != value || len(after) != value+1 {
				t.Fatalf("write %d: the backup has %d writes before its time and %d at its time", value, len(before), len(after))
			}
		}
	})
}

func TestIdleServerMakesFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &uploader{t: t, fs: vfs.NewMem(), store: objstoretest.NewMem(time.Now), adjust: func(o *Options) { o.Retention = 24 * time.Hour }}
		u.open()
		u.write(1)
		u.must(u.Flush(t.Context()))
		u.wait(time.Minute)
		store := u.expectCurrent()
		if logs, states := u.keys(store, bucket.KindLog), u.keys(store, bucket.KindState); logs[len(logs)-1].Time < states[1].Time {
			t.Error("no segment follows the first states")
		}
		before := u.store.Requests()
		u.wait(3 * time.Hour)
		if n := (u.store.Requests() - before) / 3; n == 0 || n >= 40 {
			t.Errorf("%d requests per hour", n)
		}
		if claims := u.keys(store, bucket.KindClaim); len(claims) > 2 {
			t.Errorf("old claims remain: %v", claims)
		}
	})
}

func TestUnchangedBlocksAreNotReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.write(1)
		u.must(errors.Join(u.Flush(t.Context()), u.SyncObjects(t.Context()), u.Close()))
		store, old := u.expectCurrent(), u.shards()[0].Blocks()[0].Name
		files := u.keys(store, bucket.KindFile)

		var opened atomic.Int32
		u.adjust = func(o *Options) {
			o.DisableRollups = true
			o.FS = vfs.NewFault(u.fs, func(op vfs.Op) error {
				if strings.HasSuffix(op.Path, "000/"+old) {
					opened.Add(1)
				}
				return nil
			})
		}
		u.open()
		u.write(2)
		u.must(u.Flush(t.Context()))
		opened.Store(0)
		u.must(u.SyncObjects(t.Context()))
		if added := len(u.keys(u.expectCurrent(), bucket.KindFile)) - len(files); opened.Load() != 0 || added != uploaderShards {
			t.Fatalf("%d operations on the old block, and %d new files; want 0, and a block per shard", opened.Load(), added)
		}

		for _, key := range files { // as a lifecycle rule would
			u.must(u.store.Delete(t.Context(), key.String()))
		}
		u.write(3)
		u.must(errors.Join(u.Flush(t.Context()), u.SyncObjects(t.Context())))
		u.expectCurrent()
	})
}

// The process crashes before and after each request of two backups. Every state in the bucket must be
// restorable then, and the restarted server must continue in the same store.
//
//tier:long
func TestCrashAtEveryUploadStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		var mu sync.Mutex
		var crashes []*uploader
		crash := func() {
			c := u.copyDisk()
			c.store = u.store.Clone()
			crashes = append(crashes, c)
		}
		u.store.Inject(func(_ context.Context, r objstoretest.Request) objstoretest.Fault {
			mu.Lock()
			defer mu.Unlock()
			crash()
			if c := len(crashes); r.Method == objstoretest.Put { // The object is stored, but nothing else happens.
				crash()
				return objstoretest.Fault{Change: func(b []byte) []byte {
					u.must(crashes[c].store.Put(t.Context(), r.Key, bytes.NewReader(b), int64(len(b))))
					return b
				}}
			}
			return objstoretest.Fault{}
		})
		for round := range 2 {
			u.write(2 * round)
			u.must(u.Flush(t.Context()))
			u.write(2*round + 1)
			u.must(u.SyncObjects(t.Context()))
		}
		store := u.expectCurrent()
		u.store.Inject(nil)
		u.must(u.Close())
		for _, c := range crashes {
			c.open()
			for _, key := range c.keys(store, bucket.KindState) {
				if got := c.replay(key, math.MaxInt64); !slices.Equal(got, c.written[:len(got)]) {
					t.Fatalf("%s contains %v", key, got)
				}
			}
			c.write(10)
			c.must(c.SyncObjects(t.Context()))
			if got := c.expectCurrent(); got != store {
				t.Fatalf("the store was replaced: %s", c.ObjectStatus().Reason)
			}
			if files := c.keys(store, bucket.KindFile); len(files) > len(u.keys(store, bucket.KindFile))+uploaderShards {
				t.Fatalf("files were uploaded again: %v", files)
			}
			c.must(c.Close())
		}
		if len(crashes) < 50 {
			t.Errorf("only %d crashes", len(crashes))
		}
	})
}

//tier:long
func TestBackupSurvivesBucketFaults(t *testing.T) {
	for seed := range uint64(5) {
		synctest.Test(t, func(t *testing.T) {
			u, rng := newUploader(t), rand.New(rand.NewPCG(seed, 0))
			var mu sync.Mutex
			u.store.Inject(func(ctx context.Context, r objstoretest.Request) objstoretest.Fault {
				mu.Lock()
				n := rng.IntN(25)
				mu.Unlock()
				switch {
				case n == 0:
					return stall(ctx)
				case n <= 2:
					return objstoretest.Fault{Err: errors.New("500 Internal Server Error"), Applied: n == 1}
				case n == 3:
					return objstoretest.Fault{Err: errors.New("503 Slow Down")}
				case n < 12 && r.Method == objstoretest.Get:
					return objstoretest.Fault{Change: func(b []byte) []byte { return b[:len(b)/2] }}
				}
				return objstoretest.Fault{}
			})
			failed := false
			for value := range 30 {
				failed = failed || u.ObjectStatus().Err != nil
				u.write(value)
				if value%4 == 0 {
					u.must(u.Flush(t.Context()))
				}
				u.wait(70 * time.Second)
			}
			u.store.Inject(nil)
			u.wait(replicator.MaxStateRetryDelay + replicator.ClaimTimeout)
			u.expectCurrent()
			if st := u.ObjectStatus(); !failed || st.Gaps != 0 || st.Previous != "" {
				t.Errorf("seed %d: %+v", seed, st)
			}
		})
	}
}

func TestBucketOutage(t *testing.T) {
	for name, maxKept := range map[string]int64{"entries fit in memory": replicator.MaxKeptBytes, "gap": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := newUploader(t)
				u.shipper.MaxKept.Store(maxKept)
				u.write(0)
				u.wait(5 * time.Second)
				store := u.expectCurrent()
				first := u.keys(store, bucket.KindState)[0]
				u.hang()
				for value := 1; value <= 10; value++ {
					u.write(value)
					u.must(u.Flush(t.Context()))
					if base, applied := u.log.Base(0), u.shards()[0].Applied(); base != applied {
						t.Fatalf("the WAL starts after entry %d, want %d", base, applied)
					}
					u.wait(time.Minute)
				}
				if st := u.ObjectStatus(); !errors.Is(st.Err, context.DeadlineExceeded) || st.RecoveryPointAge < 10*time.Minute || st.RecoveryPointAge > 11*time.Minute {
					t.Fatalf("status: %+v", st)
				}
				u.store.Inject(nil)
				u.wait(time.Minute)
				u.write(11)
				u.wait(replicator.ShipInterval + 2*tick)
				u.expectCurrent()
				gap, oldChain := u.ObjectStatus().Gaps > 0, u.replay(first, math.MaxInt64)
				if gap != (maxKept == 1) || gap == slices.Equal(oldChain, u.written) || u.shipper.KeptBytes.Load() != 0 {
					t.Errorf("gap: %v; the first chain contains %v; %d bytes are kept", gap, oldChain, u.shipper.KeptBytes.Load())
				}
			})
		})
	}
}

func TestShutdownWithUnreachableBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.wait(5 * time.Second)
		u.hang()
		u.write(1)
		u.wait(5 * time.Minute)
		began := time.Now()
		if u.must(u.Close()); time.Since(began) > replicator.FinalShipTimeout {
			t.Errorf("Close took %v of virtual time", time.Since(began))
		}
		u.open()
		if age := u.ObjectStatus().RecoveryPointAge; age < 5*time.Minute {
			t.Errorf("after a restart, the recovery point is only %v old", age)
		}
		u.store.Inject(nil)
		u.wait(2 * tick)
		u.expectCurrent()
	})
}

// A shutdown at any point of the first upload leaves a complete backup.
//
//tier:long
func TestShutdownDuringFirstUpload(t *testing.T) {
	for after := time.Duration(0); after < 3*tick; after += tick / 20 {
		synctest.Test(t, func(t *testing.T) {
			u := newUploader(t)
			u.store.Inject(func(ctx context.Context, _ objstoretest.Request) objstoretest.Fault {
				time.Sleep(tick / 25)
				return objstoretest.Fault{Err: ctx.Err()}
			})
			u.wait(after)
			u.write(1)
			u.must(errors.Join(u.Flush(t.Context()), u.Close()))
			u.expect(u.replicator.Owner.StoreID(), u.written)
			u.open()
			u.wait(3 * tick)
			if u.expectCurrent(); u.ObjectStatus().Gaps > 0 {
				t.Errorf("a shutdown after %v left a gap", after)
			}
		})
	}
}

func TestEntryTimesSurviveACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.wait(5 * time.Second)
		first := u.keys(u.expectCurrent(), bucket.KindState)[0]
		var times []int64
		for value := range 10 {
			u.write(value)
			times = append(times, time.Now().UnixMilli())
			u.wait(2 * time.Second)
		}
		killed := u.copyDisk()
		killed.fs, killed.store = u.fs.CrashClone(rand.New(rand.NewPCG(1, 1)), 100), u.store.Clone()
		u.wait(time.Hour)
		killed.open()
		killed.wait(5 * time.Second)
		for value, at := range times {
			if got := killed.replay(first, at); len(got) != value+1 {
				t.Fatalf("at the time of write %d, the backup contains %v", value, got)
			}
		}
	})
}

func TestMetadataAndRecordsAreBackedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.wait(5 * time.Second)
		var want []string
		for _, c := range []model.Change{{Key: "dashboards/a", Value: []byte("1")}, {Key: "dashboards/b", Value: []byte("2")}, {Key: "dashboards/a", Delete: true}} {
			u.must(u.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{c, {Key: "cluster/plan", Value: []byte("x")}}}))
			want = append(want, fmt.Sprint(time.Now().UnixMilli(), c.Key, c.Value, c.Delete))
			u.wait(time.Second)
		}
		u.wait(replicator.ShipInterval)
		_, err := u.Append(t.Context(), &model.Batch{Metadata: []model.Metadata{{Metric: "m", Type: "gauge"}}})
		u.must(err)
		u.wait(replicator.ClaimInterval + 2*replicator.ShipInterval)
		var metas []*bucket.Meta
		for _, key := range u.keys(u.expectCurrent(), bucket.KindMeta) {
			m, err := bucket.DecodeMeta(key, u.get(key))
			u.must(err)
			metas = append(metas, m)
		}
		if len(metas) != 3 {
			t.Fatalf("%d metadata objects, want one at the start and one per change", len(metas))
		}
		var got []string
		for _, c := range metas[1].Changes {
			got = append(got, fmt.Sprint(c.Time, c.Record.Key, c.Record.Value, c.Record.Value == nil))
		}
		if !slices.Equal(got, want) {
			t.Errorf("changes: %v, want %v", got, want)
		}
		if m := metas[2]; len(m.Records) != 2 || m.Records[0].Key != "dashboards/b" || m.Records[1].Key != retention.PolicyKey || len(m.Metadata) != 1 || len(m.Changes) != 0 {
			t.Errorf("the last metadata object is %+v", m)
		}
	})
}
