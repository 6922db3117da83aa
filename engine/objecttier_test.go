package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/engine/internal/tier"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// tierServer is an engine in virtual time with hourly samples in two cold windows, about 100 days ago.
type tierServer struct {
	*uploader
	objects ObjectOptions
	more    func(*Options)
	start   int64
	want    map[string]int // samples per series
}

const tierSamples = 2 * 28 * 24

func newTierServer(t *testing.T) *tierServer {
	u := &uploader{t: t, fs: vfs.NewMem(), store: objstoretest.NewMem(time.Now)}
	const window = 28 * 24 * 3600_000
	s := &tierServer{uploader: u, objects: ObjectOptions{Store: u.store, Name: "mem", TierAfter: 60 * 24 * time.Hour},
		start: (time.Now().UnixMilli()/window - 5) * window, want: map[string]int{}}
	u.adjust = func(o *Options) {
		if o.Objects = s.objects; s.more != nil {
			s.more(o)
		}
	}
	u.open()
	s.add(0, tierSamples)
	return s
}

// add writes n hourly samples to each series, at an offset from the hour, and flushes them.
func (s *tierServer) add(offset time.Duration, n int) {
	s.t.Helper()
	b := &model.Batch{}
	for k := range uploaderSeries {
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "old", "k", fmt.Sprint(k))), From: k * n, To: (k + 1) * n})
		for i := range n {
			b.T, b.V = append(b.T, s.start+(time.Duration(i)*time.Hour+offset).Milliseconds()), append(b.V, math.Sqrt(float64(i+k)))
		}
		s.want[fmt.Sprint(k)] += n
	}
	_, err := s.Append(s.t.Context(), b)
	s.must(errors.Join(err, s.Flush(s.t.Context())))
}

func (s *tierServer) restart() {
	s.t.Helper()
	s.must(s.Close())
	s.open()
}

// verify reads all samples that add has written.
func (s *tierServer) verify() error {
	set, err := s.Select(s.t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64,
		Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "old")}})
	if err != nil {
		return err
	}
	defer set.Close()
	got := map[string]int{}
	for _, series := range set.Series {
		var c model.Columns
		if err := series.Read(&c); err != nil {
			return err
		}
		k := series.Labels().Get("k")
		for j, t := range c.T {
			if c.V[j] != math.Sqrt(float64((t-s.start)/3600_000+int64(k[0]-'0'))) {
				return fmt.Errorf("series %s has %v at %d", k, c.V[j], t)
			}
			got[k]++
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(s.want) {
		return fmt.Errorf("the series have %v samples, want %v", got, s.want)
	}
	return nil
}

func (s *tierServer) tierKeys() (keys []string) {
	for _, o := range s.store.Objects("") {
		if strings.Contains(o.Key, "/tier/") {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// awaitTiered waits until both windows of each shard are in the store.
func (s *tierServer) awaitTiered() {
	s.t.Helper()
	s.wait(maintainTick + 2*tick)
	for i := 0; i < 10 && s.Stats().Tier.Error != ""; i++ {
		s.wait(tier.MaxBackoff / 10)
	}
	if st := s.Stats().Tier; st.Blocks != 2*uploaderShards || st.Windows != st.Blocks || st.Pending > 0 || st.Error != "" {
		s.t.Fatalf("the tier has %+v", st)
	}
	s.must(s.verify())
}

func (s *tierServer) wantError(text string) {
	s.t.Helper()
	if st := s.Stats().Tier; !strings.Contains(st.Error, text) {
		s.t.Fatalf("the tier has %+v; want an error with %q", st, text)
	}
}

func (s *tierServer) deleteSeries(k string, samples int) {
	s.t.Helper()
	s.must(s.Delete(s.t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "k", k)}}, s.start, s.start+int64(samples)*3600_000-1))
	s.want[k] -= samples
}

func TestTierAndBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.awaitTiered()

		s.more = func(o *Options) { o.ScrubRate = 1 << 20 }
		requests, gets := s.store.Requests(), s.store.Requests(objstoretest.Get)
		if s.restart(); s.store.Requests() != requests {
			t.Errorf("startup made %d requests", s.store.Requests()-requests)
		}
		s.wait(time.Hour)
		if n := s.store.Requests() - requests; n >= 100 || s.store.Requests(objstoretest.Get) != gets {
			t.Errorf("an idle hour took %d requests, %d of them downloads", n, s.store.Requests(objstoretest.Get)-gets)
		}

		s.objects.TierAfter = 0
		s.restart()
		if st := s.Stats().Tier; !st.Downloading || st.Bytes == 0 {
			t.Errorf("before the download, the tier has %+v", st)
		}
		s.wait(time.Minute)
		if st := s.Stats().Tier; st != (TierStatus{}) {
			t.Errorf("after the download, the tier has %+v", st)
		}
		s.objects = ObjectOptions{}
		s.restart()
		s.must(s.verify())
	})
}

func TestTierLateSamplesAndPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.awaitTiered()
		first := len(s.tierKeys())
		s.deleteSeries("0", 1)
		s.add(time.Minute, 5)
		if s.awaitTiered(); len(s.tierKeys()) != first {
			t.Errorf("small changes were uploaded: %v", s.tierKeys())
		}

		s.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault {
			return objstoretest.Fault{Err: errors.New("connection refused")}
		})
		if err := s.Purge(t.Context(), nil); !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), "connection refused") {
			t.Errorf("Purge returned %v during an outage", err)
		}
		s.store.Inject(nil)
		if s.must(s.Purge(t.Context(), nil)); s.Stats().Deletes > 0 || len(s.tierKeys()) != first+1 {
			t.Errorf("after a purge, %d deletes remain, and the objects are %v", s.Stats().Deletes, s.tierKeys())
		}

		s.add(2*time.Minute, 100)
		if s.awaitTiered(); len(s.tierKeys()) != first+1 {
			t.Errorf("a window was uploaded again within the hour: %v", s.tierKeys())
		}
		s.wait(tier.ResealInterval)
		if s.awaitTiered(); s.Stats().Blocks != [3]int{shard.Cold: first} {
			t.Errorf("late samples remain in the blocks %v", s.Stats().Blocks)
		}
	})
}

// TestTierDoesNotWaitForTheStore lets every request of one method hang.
func TestTierDoesNotWaitForTheStore(t *testing.T) {
	for _, method := range []objstoretest.Method{objstoretest.Put, objstoretest.Get} {
		synctest.Test(t, func(t *testing.T) {
			s := newTierServer(t)
			hung := false
			s.store.Inject(func(ctx context.Context, r objstoretest.Request) objstoretest.Fault {
				if r.Method == method && strings.Contains(r.Key, "/tier/") {
					hung = true
					<-ctx.Done()
				}
				return objstoretest.Fault{Err: ctx.Err()}
			})
			if s.wait(2 * tick); !hung {
				t.Fatalf("there was no %s request", method)
			}
			s.add(time.Minute, 10)
			s.must(errors.Join(s.Maintain(t.Context()), s.verify(), s.shards()[0].Scrub(t.Context(), nil)))
			_, err := s.Backup(t.Context(), "b", &BackupOptions{Dir: "/backups"})
			s.must(err)
			s.restart()
			s.store.Inject(nil)
			s.awaitTiered()
		})
	}
}

// TestStartupWithNewRulesDoesNotWait covers the count of the samples that a new rule deletes.
func TestStartupWithNewRulesDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.awaitTiered()
		s.must(s.Close())
		s.store.Inject(func(ctx context.Context, _ objstoretest.Request) objstoretest.Fault {
			<-ctx.Done()
			return objstoretest.Fault{Err: ctx.Err()}
		})
		s.objects.CacheBytes, s.more = -1, func(o *Options) {
			o.DisableRollups, o.RetentionRules = true, []model.RetentionRule{{Keep: time.Since(time.UnixMilli(s.start)) - 600*time.Hour}}
		}
		start, gets := time.Now(), s.store.Requests(objstoretest.Get)
		if s.open(); time.Since(start) > 0 {
			t.Errorf("startup waited for the store for %s of virtual time", time.Since(start))
		}
		if s.wait(time.Second); s.store.Requests(objstoretest.Get) == gets {
			t.Error("the samples are not being counted")
		}
	})
}

func TestTierRejectsWrongBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.store.Inject(func(_ context.Context, r objstoretest.Request) (f objstoretest.Fault) {
			if r.Method == objstoretest.Get {
				f.Change = func(b []byte) []byte { b[len(b)/2]++; return b }
			}
			return f
		})
		s.wait(time.Minute)
		s.wantError("wrong bytes")
		if st := s.Stats(); st.Tier.Windows > 0 || len(s.tierKeys()) > 0 || len(s.shards()[0].Seals()) > 0 || st.Tier.Failures == 0 {
			t.Errorf("the tier has %+v, the objects %v and the seals %v", st.Tier, s.tierKeys(), s.shards()[0].Seals())
		}
		s.must(s.verify())
		s.store.Inject(nil)
		s.awaitTiered()
	})
}

func TestTierWithWrongSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.objects.CacheBytes = -1
		s.restart()
		s.awaitTiered()
		right, other := s.objects, objstoretest.NewMem(time.Now)
		for _, c := range []struct {
			objects ObjectOptions
			want    string
		}{
			{ObjectOptions{}, "object-store.url is not set"},
			{ObjectOptions{}, "do not set isolated"},
			{ObjectOptions{Store: other, Name: "other"}, "other does not contain"},
			{ObjectOptions{Store: other, Name: "other", TierAfter: time.Hour}, "other does not contain"},
		} {
			s.objects = c.objects
			s.restart()
			s.write(-40 * 24 * 3600_000) // for another window
			s.must(s.Flush(t.Context()))
			s.wait(tier.FirstAudit + tick)
			s.wantError(c.want)
			if err := s.verify(); !errors.Is(err, model.ErrObjectStore) || s.shards()[0].Quarantined() > 0 {
				t.Errorf("a read returned %v", err)
			}
		}
		if slices.ContainsFunc(other.Objects(""), func(o objstore.Info) bool { return strings.Contains(o.Key, "/tier/") }) {
			t.Errorf("the other bucket received %v", other.Objects(""))
		}
		s.objects = right
		s.restart()
		s.awaitTiered()
	})
}

func TestCopiedDirectoryCopiesTheOriginalsObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		original := newTierServer(t)
		original.awaitTiered()
		keys := original.tierKeys()
		c := &tierServer{uploader: original.copyDisk(), start: original.start, want: original.want}
		c.adjust = original.adjust
		original.wait(replicator.ClaimInterval)
		c.open()
		c.must(c.verify())
		c.awaitTiered()
		added := slices.DeleteFunc(c.tierKeys(), func(key string) bool { return strings.HasPrefix(key, original.replicator.Owner.StoreID()) })
		if len(added) != len(keys) || len(c.tierKeys()) != 2*len(keys) || c.Stats().Tier.Foreign > 0 {
			t.Errorf("the original has %v, and the copy has added %v and reports %+v", keys, added, c.Stats().Tier)
		}
		original.awaitTiered()

		for _, key := range keys { // as the original's garbage collection eventually does
			c.must(c.store.Delete(t.Context(), key))
		}
		c.must(c.verify())
	})
}

func TestDirectoryBackupIncludesTieredBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.awaitTiered()
		o := &BackupOptions{Dir: "/backups"}
		s.store.Inject(func(context.Context, objstoretest.Request) objstoretest.Fault {
			return objstoretest.Fault{Err: errors.New("connection refused")}
		})
		if _, err := s.Backup(t.Context(), "failed", o); !errors.Is(err, model.ErrUnavailable) {
			t.Errorf("Backup returned %v during an outage", err)
		}
		s.store.Inject(nil)
		_, err := s.Backup(t.Context(), "first", o)
		gets := s.store.Requests(objstoretest.Get)
		_, again := s.Backup(t.Context(), "second", o)
		if s.must(errors.Join(err, again)); s.store.Requests(objstoretest.Get) != gets {
			t.Error("the second backup downloaded the blocks again")
		}
		s.must(errors.Join(s.verify(), s.Close()))
		s.must(Check("/data", &Options{FS: s.fs}, func(path string, err error) { t.Errorf("%s: %v", path, err) }))

		s.must(vfs.RemoveAll(s.fs, "/data"))
		_, err = Restore(t.Context(), s.fs, "/backups/second", "/data")
		s.must(err)
		s.objects = ObjectOptions{}
		s.open()
		if s.must(s.verify()); s.Stats().Tier != (TierStatus{}) {
			t.Errorf("the restored server has %+v", s.Stats().Tier)
		}
	})
}

func TestRetentionBytesCountsTieredBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTierServer(t)
		s.awaitTiered()
		st := s.Stats()
		total := st.Tier.Bytes + st.BlockBytes[shard.Cold]
		var newer int64 // the part of total in the second window
		for _, sh := range s.shards() {
			b := slices.MaxFunc(sh.Blocks(), func(a, b shard.BlockRef) int { return cmp.Compare(a.MinT, b.MinT) })
			newer += b.Object.Size + b.Bytes + b.RollupBytes
		}
		s.more = func(o *Options) { o.RetentionBytes = total * 76 / 100 }
		s.restart()
		s.must(s.ConfirmRetention(t.Context()))
		s.wait(3 * time.Minute)
		for k := range s.want {
			s.want[k] = tierSamples * 3 / 4 // the cutoff is in the middle of the first object
		}
		s.must(s.verify())

		s.more = func(o *Options) { o.RetentionBytes = newer + (total-newer)/50 }
		s.restart()
		s.must(s.ConfirmRetention(t.Context()))
		s.wait(3 * time.Minute)
		for k := range s.want {
			s.want[k] = tierSamples / 2
		}
		if s.must(s.verify()); s.Stats().Tier.Windows != uploaderShards {
			t.Errorf("the tier has %+v", s.Stats().Tier)
		}
	})
}
