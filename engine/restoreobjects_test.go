package engine

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// timerlessClock never wakes the background loops, so that a test determines every step.
type timerlessClock struct{ *clock.Manual }

func (timerlessClock) After(time.Duration) (<-chan time.Time, func()) { return nil, func() {} }

// contents are the samples and records that a store should have.
type contents struct {
	samples map[string]map[int64]uint64
	records map[string]string
}

func (c contents) clone() contents {
	out := contents{map[string]map[int64]uint64{}, maps.Clone(c.records)}
	for series, samples := range c.samples {
		if len(samples) > 0 {
			out.samples[series] = maps.Clone(samples)
		}
	}
	return out
}

// pastPoint is a time, and the contents then.
type pastPoint struct {
	at time.Time
	contents
}

// history drives an engine with continuous backup, and records its contents after every change.
type history struct {
	t      *testing.T
	rng    *rand.Rand
	fs     *vfs.MemFS
	clock  timerlessClock
	store  *objstoretest.Mem
	opts   *Options
	db     *DB
	now    contents
	points []pastPoint
	// maxShards is the number of shards up to which work splits them.
	maxShards int
}

func newHistory(t *testing.T, seed uint64, objects ObjectOptions) *history {
	h := &history{t: t, rng: rand.New(rand.NewPCG(seed, 32)), fs: vfs.NewMem(), clock: timerlessClock{clock.NewManual(start)},
		now: contents{map[string]map[int64]uint64{}, map[string]string{}}}
	h.store, h.opts = objstoretest.NewMem(h.clock.Now), memOptions(h.fs)
	objects.Store = h.store
	h.opts.Clock, h.opts.Objects = h.clock, objects
	h.open()
	h.write()
	h.sync()
	h.points = nil
	return h
}

func (h *history) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *history) open() {
	h.t.Helper()
	db, err := Open("data", h.opts)
	h.must(err)
	h.db = db
	h.t.Cleanup(func() { h.must(db.Close()) })
}

// change makes one change a second after the previous one, and records the point half a second later.
func (h *history) change(fn func() error) {
	h.t.Helper()
	h.clock.Advance(500 * time.Millisecond)
	h.must(fn())
	h.clock.Advance(500 * time.Millisecond)
	h.points = append(h.points, pastPoint{h.clock.Now(), h.now.clone()})
}

func (h *history) write() {
	h.t.Helper()
	h.writeAt(h.clock.Now())
}

// writeAt writes samples within a second from a timestamp.
func (h *history) writeAt(at time.Time) {
	h.t.Helper()
	h.change(func() error {
		b := batchOf(h.rng, 0)
		for i := range b.T {
			b.T[i] += at.Sub(start).Milliseconds()
		}
		note(h.now.samples, b)
		_, err := h.db.Append(h.t.Context(), b)
		return err
	})
}

func (h *history) deleteSeries() {
	h.t.Helper()
	h.change(func() error {
		s := fmt.Sprint(h.rng.IntN(5))
		delete(h.now.samples, labels.FromStrings("__name__", "m", "s", s).String())
		return h.db.Delete(h.t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "s", s)}}, math.MinInt64, math.MaxInt64)
	})
}

// changeRecord creates a record, or deletes it if it exists.
func (h *history) changeRecord() {
	h.t.Helper()
	h.change(func() error {
		c := model.Change{Key: fmt.Sprint("user/", h.rng.IntN(3))}
		if _, c.Delete = h.now.records[c.Key]; c.Delete {
			delete(h.now.records, c.Key)
		} else {
			c.Value = fmt.Append(nil, h.rng.Int())
			h.now.records[c.Key] = string(c.Value)
		}
		return h.db.ChangeRecords(h.t.Context(), &model.RecordChange{Changes: []model.Change{c}})
	})
}

// split adds one or two shards.
func (h *history) split() {
	h.t.Helper()
	h.change(func() error { return splitTo(h.db, len(h.db.shards())+1+h.rng.IntN(2)) })
}

// sync ends with a write, so that all recorded points are recoverable.
func (h *history) sync() {
	h.t.Helper()
	h.must(h.db.SyncObjects(h.t.Context()))
	h.write()
	h.must(h.db.SyncObjects(h.t.Context()))
}

// work makes n random changes, flushes and compactions, and backs them up.
func (h *history) work(n int) {
	h.t.Helper()
	for range n {
		if len(h.db.shards()) < h.maxShards && h.rng.IntN(8) == 0 {
			h.split()
		}
		switch h.rng.IntN(10) {
		case 0:
			h.deleteSeries()
		case 1, 2:
			h.changeRecord()
		case 3, 4:
			h.must(errors.Join(h.db.Flush(h.t.Context()), h.db.Maintain(h.t.Context())))
		case 5:
			h.must(h.db.SyncObjects(h.t.Context()))
		default:
			h.write()
		}
	}
	h.sync()
}

// keys returns the keys of one kind, in order.
func (h *history) keys(kind bucket.Kind) (keys []string) {
	for _, o := range h.store.Objects(bucket.Prefix(h.db.replicator.Owner.StoreID(), kind)) {
		keys = append(keys, o.Key)
	}
	return keys
}

func (h *history) put(store objstore.Store, key, value string) {
	h.t.Helper()
	h.must(store.Put(h.t.Context(), key, strings.NewReader(value), int64(len(value))))
}

// compareDir opens a data directory without an object store, and returns how it differs from want.
func compareDir(fsys vfs.FS, dir string, want contents) error {
	db, err := Open(dir, memOptions(fsys))
	if err != nil {
		return err
	}
	defer db.Close()
	return compareDB(db, want)
}

// contentsOf fails if a series is in the wrong shard.
func contentsOf(db *DB) (contents, error) {
	got := contents{map[string]map[int64]uint64{}, map[string]string{}}
	err := eachPlacedSeries(context.Background(), db, func(s model.Series) error {
		var c model.Columns
		if err := s.Read(&c); err != nil {
			return err
		}
		samples := map[int64]uint64{}
		for i, t := range c.T {
			samples[t] = math.Float64bits(c.V[i])
		}
		got.samples[s.Labels().String()] = samples
		return nil
	})
	if err != nil {
		return got, err
	}
	for _, r := range db.Records("") {
		isOwn := r.Key == retention.PolicyKey || r.Key == retention.SuspendedKey || r.Key == retention.RestoredKey || r.Key == restoredKey
		if !isOwn && (db.replicator == nil || recordtable.IsBackedUp(r.Key)) {
			got.records[r.Key] = string(r.Value)
		}
	}
	return got.clone(), nil
}

func compareDB(db *DB, want contents) error {
	got, err := contentsOf(db)
	if err != nil {
		return err
	}
	if want = want.clone(); !maps.Equal(got.records, want.records) {
		return fmt.Errorf("records are %v, want %v", got.records, want.records)
	}
	if !reflect.DeepEqual(got.samples, want.samples) {
		return fmt.Errorf("the samples of %d series differ from those of the expected %d", len(got.samples), len(want.samples))
	}
	return nil
}

// restoreAndCompare restores a point, or the latest one if its time is zero.
func restoreAndCompare(store objstore.Store, p pastPoint) error {
	fsys := vfs.NewMem()
	got, err := RestoreFromObjects(context.Background(), store, "restored", &ObjectRestoreOptions{FS: fsys, Time: p.at})
	if err != nil {
		return err
	}
	if !p.at.IsZero() && !got.Time.Equal(p.at) {
		return fmt.Errorf("reached %s", got.Time)
	}
	return compareDir(fsys, "restored", p.contents)
}

// problemsOf returns the keys that VerifyObjectBackup reports.
func problemsOf(store objstore.Store) (keys []string, err error) {
	fsys := vfs.NewMem()
	_, err = VerifyObjectBackup(context.Background(), store, "temp", &ObjectRestoreOptions{FS: fsys}, func(key string, _ error) { keys = append(keys, key) })
	if left, _ := fsys.List("temp"); err == nil && len(left) > 0 {
		err = fmt.Errorf("temporary files are left: %v", left)
	}
	return keys, err
}

// TestRestoreResumesAfterPowerCut cuts the power at every file operation of a restore.
//
//tier:long
func TestRestoreResumesAfterPowerCut(t *testing.T) {
	h := newHistory(t, 1, ObjectOptions{BackupKeep: 24 * time.Hour})
	h.work(12)
	h.write() // so that the shards have entries to replay
	h.sync()
	type cut struct {
		fs       *vfs.MemFS
		finished int // downloads
	}
	var mu sync.Mutex
	var cuts []cut
	mem, finished := vfs.NewMem(), 0
	o := &ObjectRestoreOptions{FS: vfs.NewFault(mem, func(op vfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if !slices.Contains([]vfs.OpKind{vfs.OpRead, vfs.OpOpen, vfs.OpStat, vfs.OpList, vfs.OpFree}, op.Kind) {
			cuts = append(cuts, cut{mem.CrashClone(h.rng, 50*h.rng.IntN(3)), finished})
		}
		return nil
	})}
	o.Failpoint = func(name string) {
		mu.Lock()
		defer mu.Unlock()
		if name == "restore-after-download" {
			finished++
		}
	}
	_, err := RestoreFromObjects(t.Context(), h.store, "restored", o)
	h.must(err)
	if len(cuts) < 100 || finished < 5 {
		t.Fatalf("%d cuts, %d downloads", len(cuts), finished)
	}
	for i, c := range append(cuts, cut{mem.CrashClone(h.rng, 0), finished}) {
		if err := resumeRestore(h, c.fs, finished-c.finished); err != nil {
			t.Fatalf("cut %d of %d: %v", i, len(cuts), err)
		}
	}
}

func resumeRestore(h *history, fsys *vfs.MemFS, maxDownloads int) error {
	marked := datadir.Exists(fsys, "restored/"+datadir.RestoringName)
	if marked {
		if _, err := Open("restored", memOptions(fsys)); !errors.Is(err, ErrHalfRestored) {
			return fmt.Errorf("opened an incomplete directory: %w", err)
		}
	}
	if marked || !datadir.Exists(fsys, "restored/"+datadir.FormatName) {
		var downloads sync.Mutex
		o := &ObjectRestoreOptions{FS: fsys, Failpoint: func(name string) {
			downloads.Lock()
			defer downloads.Unlock()
			if name == "restore-after-download" {
				maxDownloads--
			}
		}}
		if _, err := RestoreFromObjects(context.Background(), h.store, "restored", o); err != nil {
			return err
		}
	}
	if maxDownloads < 0 || datadir.Exists(fsys, "restored/"+datadir.DownloadsName) {
		return fmt.Errorf("repeated %d downloads, or left the downloads behind", -maxDownloads)
	}
	var problems error
	err := Check("restored", memOptions(fsys), func(_ string, err error) { problems = errors.Join(problems, err) })
	return errors.Join(err, problems, compareDir(fsys, "restored", h.now))
}

// TestRestoreResumesWithAnotherPoint fails a restore before it finishes, and then selects an earlier time.
func TestRestoreResumesWithAnotherPoint(t *testing.T) {
	h := newHistory(t, 2, ObjectOptions{BackupKeep: 24 * time.Hour})
	h.work(20)
	for _, step := range []string{"restore-after-shard", "restore-before-cleanup"} {
		var crashed *vfs.MemFS
		fsys, earlier := vfs.NewMem(), h.points[3]
		_, err := RestoreFromObjects(t.Context(), h.store, "restored", &ObjectRestoreOptions{FS: fsys, Failpoint: func(name string) {
			if name == step {
				crashed = fsys.CrashClone(h.rng, 0)
			}
		}})
		h.must(err)
		var done, total int64
		_, err = RestoreFromObjects(t.Context(), h.store, "restored", &ObjectRestoreOptions{FS: crashed, Time: earlier.at, Progress: func(d, t int64) { done, total = d, t }})
		h.must(errors.Join(err, compareDir(crashed, "restored", earlier.contents)))
		if done != total || total == 0 {
			t.Fatalf("the progress ended at %d of %d", done, total)
		}
	}
}

// TestRestoreCorruptObjects changes or removes each object. A restore must either fail or be exact, and
// verification must fail.
//
//tier:long
func TestRestoreCorruptObjects(t *testing.T) {
	h := newHistory(t, 4, ObjectOptions{BackupKeep: 24 * time.Hour})
	h.work(16)
	flip := func(b []byte) []byte { b[h.rng.IntN(len(b))] ^= 1 << h.rng.IntN(8); return b }
	truncate := func(b []byte) []byte { return b[:h.rng.IntN(len(b))] }
	logs, failures := h.keys(bucket.KindLog), 0
	for _, key := range slices.Concat(h.keys(bucket.KindFile), h.keys(bucket.KindState), h.keys(bucket.KindMeta), logs) {
		original, err := objstore.ReadAll(t.Context(), h.store, key, 1<<20)
		h.must(err)
		for _, name := range []string{"flipped", "truncated", "truncated in transit", "missing"} {
			store := h.store.Clone()
			switch name {
			case "flipped":
				h.put(store, key, string(flip(slices.Clone(original))))
			case "truncated":
				h.put(store, key, string(truncate(original)))
			case "truncated in transit":
				store.Inject(func(_ context.Context, r objstoretest.Request) (f objstoretest.Fault) {
					if r.Key == key {
						f.Change = func(b []byte) []byte { return b[:len(b)-1] }
					}
					return f
				})
			case "missing":
				// Nothing refers to a state or a Meta, or to the end of the log.
				if k, _ := bucket.ParseKey(key); k.Kind == bucket.KindState || k.Kind == bucket.KindMeta || k.Kind == bucket.KindLog && !hasLaterEntries(h, key) {
					continue
				}
				h.must(store.Delete(t.Context(), key))
			}
			if problems, err := problemsOf(store); err == nil && len(problems) == 0 {
				t.Fatalf("%s %s: verification succeeded", key, name)
			}
			for _, p := range []pastPoint{{contents: h.now}, h.points[h.rng.IntN(len(h.points))]} {
				fsys := vfs.NewMem()
				if _, err := RestoreFromObjects(t.Context(), store, "restored", &ObjectRestoreOptions{FS: fsys, Time: p.at}); err == nil {
					if err := compareDir(fsys, "restored", p.contents); err != nil {
						t.Fatalf("%s %s: %v", key, name, err)
					}
				} else if failures++; datadir.Exists(fsys, "restored") && !datadir.Exists(fsys, "restored/"+datadir.RestoringName) {
					t.Fatalf("%s %s: the failed restore left an unmarked directory: %v", key, name, err)
				}
			}
		}
	}
	if failures < 20 {
		t.Fatalf("only %d restores failed", failures)
	}
}

// hasLaterEntries reports whether a segment has entries, and is not the last one.
func hasLaterEntries(h *history, key string) bool {
	k, _ := bucket.ParseKey(key)
	b, err := objstore.ReadAll(h.t.Context(), h.store, key, 1<<20)
	h.must(err)
	s, err := bucket.DecodeSegment(k, b)
	h.must(err)
	return key != slices.Max(h.keys(bucket.KindLog)) && slices.ContainsFunc(s.Sections, func(c bucket.Section) bool { return c.First <= c.Last })
}

func TestRestoreReportsRecoverableRanges(t *testing.T) {
	h := newHistory(t, 5, ObjectOptions{BackupKeep: 24 * time.Hour})
	rejects := func(store objstore.Store, at time.Time, texts ...string) {
		t.Helper()
		fsys := vfs.NewMem()
		_, err := RestoreFromObjects(t.Context(), store, "restored", &ObjectRestoreOptions{FS: fsys, Time: at})
		if !errors.Is(err, ErrNotRecoverable) || datadir.Exists(fsys, "restored") || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(err.Error(), s) }) {
			t.Fatalf("got %v, want %q", err, texts)
		}
	}
	ranges := func() []TimeRange {
		backups, err := ListObjectBackups(t.Context(), h.store, "")
		h.must(err)
		return backups[0].Ranges
	}
	h.sync()
	first, before := ranges()[0], h.keys(bucket.KindLog)
	if !first.To.Equal(h.clock.Now()) {
		t.Fatalf("the range is %s at %s", first, h.clock.Now())
	}
	rejects(h.store, first.From.Add(-time.Millisecond), "outside", first.String())
	rejects(h.store, first.To.Add(time.Millisecond), "outside", first.String())

	withoutShard := h.store.Clone()
	for _, o := range h.store.Objects(bucket.ShardPrefix(h.db.replicator.Owner.StoreID(), bucket.KindState, 1)) {
		h.must(withoutShard.Delete(t.Context(), o.Key))
	}
	rejects(withoutShard, time.Time{}, "shard 1 of 2 is missing")

	h.sync()
	lost := h.points[len(h.points)-1]
	for _, key := range h.keys(bucket.KindLog)[len(before):] {
		h.must(h.store.Delete(t.Context(), key))
	}
	h.sync()
	rejects(h.store, time.Time{}, "gap", first.String())
	rejects(h.store, lost.at, first.String())

	h.must(h.db.Flush(t.Context())) // The next state starts a new chain.
	h.sync()
	if got := ranges(); len(got) != 2 || got[0] != first {
		t.Fatalf("the ranges are %v", got)
	}
	rejects(h.store, lost.at, first.String(), ranges()[1].String())
	h.must(errors.Join(restoreAndCompare(h.store, h.points[0]), restoreAndCompare(h.store, pastPoint{contents: h.now})))
}

// TestRestoredStoreIsIndependent backs a restored directory up to the same prefix.
func TestRestoredStoreIsIndependent(t *testing.T) {
	h := newHistory(t, 6, ObjectOptions{BackupKeep: 24 * time.Hour})
	h.work(10)
	if _, err := RestoreFromObjects(t.Context(), h.store, "x", &ObjectRestoreOptions{FS: h.fs, StoreID: "0123456789abcdef"}); !errors.Is(err, ErrNoBackup) {
		t.Fatal(err)
	}
	if _, err := RestoreFromObjects(t.Context(), h.store, "data", &ObjectRestoreOptions{FS: h.fs}); !errors.Is(err, ErrNotEmpty) {
		t.Fatal(err)
	}
	original, then := h.db.replicator.Owner.StoreID(), h.now.clone()
	h.must(h.db.Close())
	objects := h.store.Objects(original)
	h.opts.FS = vfs.NewMem()
	_, err := RestoreFromObjects(t.Context(), h.store, "data", &ObjectRestoreOptions{FS: h.opts.FS})
	h.must(err)
	h.open()
	h.work(10)
	restored := h.db.replicator.Owner.StoreID()
	if restored == original || !slices.Equal(h.store.Objects(original), objects) {
		t.Fatal("the restored directory uses the original's store ID")
	}
	err = restoreAndCompare(h.store, pastPoint{})
	if !errors.Is(err, ErrAmbiguousBackup) || !strings.Contains(err.Error(), original) || !strings.Contains(err.Error(), restored) {
		t.Fatal(err)
	}
	for id, want := range map[string]contents{original: then, restored: h.now} {
		_, err := RestoreFromObjects(t.Context(), h.store, id, &ObjectRestoreOptions{FS: h.fs, StoreID: id})
		h.must(errors.Join(err, compareDir(h.fs, id, want)))
	}
}

// TestRestoredOverdueSamplesWait restores backups long after their samples have expired.
func TestRestoredOverdueSamplesWait(t *testing.T) {
	h := newHistory(t, 7, ObjectOptions{BackupKeep: 24 * time.Hour})
	h.must(h.db.Close())
	h.opts.Retention = 10 * 24 * time.Hour
	h.open()
	h.must(h.db.ConfirmRetention(t.Context()))
	h.sync()
	_, err := h.db.Backup(t.Context(), "b", &BackupOptions{Dir: "backups"})
	h.must(err)
	_, err = Restore(t.Context(), h.fs, "backups/b", "directory")
	h.must(err)
	_, err = RestoreFromObjects(t.Context(), h.store, "bucket", &ObjectRestoreOptions{FS: h.fs})
	h.must(err)
	for _, dir := range []string{"directory", "bucket"} {
		o := memOptions(h.fs)
		o.Retention, o.Clock = h.opts.Retention, timerlessClock{clock.NewManual(start.Add(3 * h.opts.Retention))}
		db, err := Open(dir, o)
		h.must(err)
		h.must(db.Maintain(t.Context()))
		if st := db.Stats(); st.Withheld == nil || st.Withheld.Samples == 0 || st.Cut > start.UnixMilli() {
			t.Errorf("%s: the cutoff is %d, and %+v is withheld", dir, st.Cut, st.Withheld)
		}

		h.must(db.ConfirmRetention(t.Context()))
		if st := db.Stats(); st.Withheld != nil || st.Cut <= start.UnixMilli() {
			t.Errorf("%s: after the confirmation, the cutoff is %d, and %+v is withheld", dir, st.Cut, st.Withheld)
		}
		h.must(db.Close())
	}
}

// TestRestoreRejectsInvalidStates rewrites a state with valid checksums and invalid contents.
func TestRestoreRejectsInvalidStates(t *testing.T) {
	h := newHistory(t, 9, ObjectOptions{BackupKeep: 24 * time.Hour})
	h.work(10)
	h.must(h.db.Flush(t.Context()))
	h.sync()
	name := slices.Max(h.keys(bucket.KindState))
	key, _ := bucket.ParseKey(name)
	original, err := objstore.ReadAll(t.Context(), h.store, name, 1<<20)
	h.must(err)
	for problem, change := range map[string]func(*bucket.State, *shard.Manifest){
		"none":           func(*bucket.State, *shard.Manifest) {},
		"block path":     func(s *bucket.State, m *shard.Manifest) { renameInState(s, &m.Blocks[0].Name, "../../../outside") },
		"table path":     func(s *bucket.State, m *shard.Manifest) { renameInState(s, &m.Table.Name, "/outside") },
		"reserved name":  func(s *bucket.State, m *shard.Manifest) { renameInState(s, &m.Blocks[0].Name, "MANIFEST") },
		"repeated block": func(_ *bucket.State, m *shard.Manifest) { m.Blocks = append(m.Blocks, m.Blocks[0]) },
		"unknown tier":   func(_ *bucket.State, m *shard.Manifest) { m.Blocks[0].Tier = 200 },
		"other block":    func(_ *bucket.State, m *shard.Manifest) { m.Blocks[0].Samples++ },
		"other index":    func(_ *bucket.State, m *shard.Manifest) { m.Applied++ },
		"missing file":   func(s *bucket.State, _ *shard.Manifest) { s.Files = s.Files[1:] },
		"object path": func(_ *bucket.State, m *shard.Manifest) {
			m.Blocks[0].Object = &shard.ObjectRef{Key: "../outside", Size: 1}
		},
		"huge object": func(_ *bucket.State, m *shard.Manifest) {
			m.Blocks[0].Object = &shard.ObjectRef{Key: bucket.Key{Store: key.Store, Kind: bucket.KindTier, ID: key.ID}.String(), Size: math.MaxInt64}
		},
		"newer version": func(s *bucket.State, _ *shard.Manifest) { s.Format.Level = LevelNewest + 1 },
	} {
		state, err := bucket.DecodeState(key, original)
		h.must(err)
		m, err := shard.OfferedManifest(state.Offer)
		h.must(err)
		change(state, m)
		body, err := json.Marshal(m)
		h.must(err)
		manifest := binary.LittleEndian.AppendUint32([]byte("SLMF\x01\x00\x00\x00"), uint32(len(body)))
		manifest = append(binary.LittleEndian.AppendUint32(manifest, header.Checksum(slices.Concat(manifest, body))), body...)
		state.Offer = append(binary.AppendUvarint(nil, uint64(len(manifest))), manifest...)
		encoded, err := state.Encode()
		h.must(err)
		h.put(h.store, name, string(encoded))

		fsys := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if strings.Contains(op.Path, "outside") {
				t.Errorf("%s: %s %s", problem, op.Kind, op.Path)
			}
			return nil
		})
		_, err = RestoreFromObjects(t.Context(), h.store, "restored", &ObjectRestoreOptions{FS: fsys})
		problems, verifyErr := problemsOf(h.store)
		if valid := problem == "none"; err == nil != valid || verifyErr != nil || len(problems) == 0 != valid {
			t.Errorf("%s: the restore returned %v, and the verification %v and %v", problem, err, problems, verifyErr)
		}
	}
}

// renameInState changes the name of a file in both a state and its manifest.
func renameInState(s *bucket.State, name *string, to string) {
	s.Files[slices.IndexFunc(s.Files, func(f bucket.File) bool { return f.Name == *name })].Name, *name = to, to
}
