package engine

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestWritesWhileStarting holds a start where shards are loaded. Writes are acknowledged meanwhile and
// survive a power cut; they go on through the replay, and all are there when it has ended.
func TestWritesWhileStarting(t *testing.T) {
	for seed := range uint64(10) {
		rng, mem, l := rand.New(rand.NewPCG(seed, 1)), vfs.NewMem(), newLedger()
		if _, err := l.work(rng, memOptions(mem), 30, func(int) {}); err != nil {
			t.Fatal(err)
		}
		s, load := heldStart(mem, memOptions(nil))
		for n := 30; n < 90; n++ {
			b := batchOf(rng, n)
			if res, err := s.Append(t.Context(), b); err != nil || res.Samples != len(b.T) {
				t.Fatalf("%+v, %v", res, err)
			}
			note(l.sent, b)
			note(l.acked, b)
			if n == 40 {
				if err := judgeFolder(mem.CrashClone(rng, 0), l); err != nil {
					t.Errorf("seed %d, after a power cut: %v", seed, err)
				}
				load()
			}
		}
		db, err := s.Wait()
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(l.judge((&fixture{DB: db, t: t}).read()), db.Close(), judgeFolder(mem, l)); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// heldStart starts the folder data, whose shards end their loading only after load is called.
func heldStart(mem *vfs.MemFS, o *Options) (_ *Starting, load func()) {
	held := make(chan struct{})
	o.FS = vfs.NewFault(mem, func(op vfs.Op) error {
		if op.Kind == vfs.OpList && strings.HasSuffix(op.Path, "/warm") {
			<-held
		}
		return nil
	})
	return Start("data", o), func() { close(held) }
}

// TestDoubtfulWritesWait: what the loaded shards might refuse is not acknowledged before they are.
func TestDoubtfulWritesWait(t *testing.T) {
	mem := vfs.NewMem()
	o := memOptions(mem)
	o.Shards, o.MaxSeries, o.Retention = 1, 10, time.Hour
	db, err := Open("data", o)
	if err != nil {
		t.Fatal(err)
	}
	_, err = db.Append(t.Context(), pods("m", 0, 8, start))
	if err := errors.Join(err, db.Flush(t.Context()), db.Close()); err != nil {
		t.Fatal(err)
	}
	s, load := heldStart(mem, o)
	<-s.early.begun
	described := pods("m", 0, 1, start)
	described.Metadata = []model.Metadata{{Metric: "m", Type: "gauge"}}
	for name, b := range map[string]*model.Batch{"many": pods("m", 8, 11, start), "old": pods("m", 0, 1, start.AddDate(0, 0, -1)), "described": described} {
		if res, err := s.early.append(t.Context(), b); !errors.Is(err, errNotEarly) {
			t.Errorf("%s: %+v, %v", name, res, err)
		}
	}
	load()
	if res, err := s.Append(t.Context(), pods("m", 8, 11, start)); err != nil || res.Samples != 2 || !errors.Is(res.Err(), model.ErrSeriesLimit) {
		t.Errorf("%+v, %v", res, err)
	}
	if db, err = s.Wait(); err != nil || db.Close() != nil {
		t.Fatal(err)
	}
}

// TestLimitsWhileStarting: with limits of series a start takes what is certain to keep within them.
func TestLimitsWhileStarting(t *testing.T) {
	metric := SeriesLimits{PerMetric: 10}
	selector := SeriesLimits{Selectors: []SelectorLimit{{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, "m")}, Series: 10}}}
	for name, c := range map[string]struct {
		before, after SeriesLimits
		crashed       bool
		want          int
	}{
		"metric": {metric, metric, false, 4}, "selector": {selector, selector, false, 4},
		"a new selector, which may fit all": {metric, selector, false, 1}, "after a crash": {metric, metric, true, 0},
	} {
		mem := vfs.NewMem()
		o := memOptions(mem)
		o.Shards, o.SeriesLimits = 1, c.before
		db, err := Open("data", o)
		if err != nil {
			t.Fatal(err)
		}
		_, err = db.Append(t.Context(), pods("m", 0, 6, start))
		_, other := db.Append(t.Context(), pods("other", 0, 3, start))
		if !c.crashed {
			err = errors.Join(err, db.Flush(t.Context()))
		}
		if err := errors.Join(err, other, db.Close()); err != nil {
			t.Fatal(err)
		}
		o.SeriesLimits = c.after
		s, load := heldStart(mem, o)
		<-s.early.begun
		taken := 0
		for i := 6; i < 20; i++ {
			if _, err := s.early.append(t.Context(), pods("m", i, i+1, start)); err == nil {
				taken++
			}
		}
		load()
		if res, err := s.Append(t.Context(), pods("m", 0, 20, start)); err != nil || res.Samples != 10 || taken != c.want {
			t.Errorf("%s: %d series were taken early, want %d; then %d of 10, %v", name, taken, c.want, res.Samples, err)
		}
		if db, err = s.Wait(); err != nil || db.Close() != nil {
			t.Fatal(err)
		}
	}
}
