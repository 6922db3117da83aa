package shard

import (
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// delete removes from the model, after the writes of its entry, what the operation says.
func (w *pairWorld) delete(series []Matchers, minT, maxT int64) []byte {
	for key, in := range w.model {
		ls := model.KeyLabels([]byte(key))
		for _, ms := range series {
			if matchAll(ls, ms) {
				maps.DeleteFunc(in, func(at int64, _ pairSample) bool { return at >= minT && at <= maxT })
			}
		}
	}
	if minT < w.deduped {
		w.model.dedup(w.deduped)
	}
	return AppendDeleteOp(nil, series, minT, maxT)
}

func (w *pairWorld) purge(r *pairReplica) {
	w.t.Helper()
	if done, err := r.Purge(w.t.Context()); err != nil || !done {
		w.t.Fatalf("%s: a purge is done: %t, %v", r.name, done, err)
	}
}

// someSeries returns matchers of some series of the world.
func (w *pairWorld) someSeries() []Matchers {
	pick := func(kind labels.MatchType, name, value string) Matchers {
		return Matchers{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m"), labels.MustNewMatcher(kind, name, value)}
	}
	one := fmt.Sprint(w.rng.IntN(3))
	switch w.rng.IntN(6) {
	case 0:
		return []Matchers{pick(labels.MatchRegexp, "s", ".*")}
	case 1:
		return []Matchers{pick(labels.MatchEqual, senderLabel, "a")}
	case 2:
		return []Matchers{pick(labels.MatchEqual, senderLabel, ""), pick(labels.MatchEqual, "s", one)}
	case 3:
		return []Matchers{pick(labels.MatchNotEqual, "s", one)}
	case 4:
		return []Matchers{pick(labels.MatchEqual, "s", "none")}
	}
	return []Matchers{pick(labels.MatchEqual, "s", one)}
}

// TestDeletes: samples are deleted while replicas flush, merge, crash, replay, repair and purge as
// they like. What was gone stays gone on each, what comes later is there, and all have one hash.
//
//tier:long
func TestDeletes(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newPairWorld(t, 5030+seed, 2) // 5038 repairs by blocks that deduplications are forgotten for
			for range 60 {
				switch w.rng.IntN(8) {
				case 0, 1:
					minT := w.now - w.rng.Int64N(40*pair.Bucket)
					maxT := minT + w.rng.Int64N(12*pair.Bucket)
					if w.rng.IntN(4) == 0 {
						minT, maxT = math.MinInt64, math.MaxInt64
					}
					before := w.encode(w.batch(w.now-3*pair.Bucket, w.now))
					w.apply(before, w.delete(w.someSeries(), minT, maxT))
				case 2:
					w.apply(AppendPurgeOp(nil))
				default:
					w.step()
				}
				for _, r := range w.replicas {
					w.work(r)
					if w.rng.IntN(8) == 0 {
						w.purge(r)
					}
					w.check(r)
					w.checkCounts(r.Shard, senderLabel, &model.SelectRequest{MinT: w.now - 8*pair.Bucket, MaxT: w.now})
				}
				if w.rng.IntN(4) == 0 {
					w.sameHash()
				}
			}
			w.sameHash()
			w.apply(AppendPurgeOp(nil))
			for _, r := range w.replicas { // once all is flushed and purged nothing is left to remember
				if r.cut != nil {
					r.Unfreeze(r.cut)
					r.cut = nil
				}
				w.must2(r.Flush(t.Context()))
				w.purge(r)
				if n := len(r.Manifest().Deletes); n > 0 {
					t.Errorf("%s: %d deletes are left", r.name, n)
				}
				w.checkWhole(r)
			}
			w.sameHash()
		})
	}
}

func one(name, value string) []Matchers {
	return []Matchers{{labels.MustNewMatcher(labels.MatchEqual, name, value)}}
}

// TestDeleteShows: at once nothing tells of a series that is deleted, be it in memory or on disk: no
// listing, no exemplar, and no statistics of chunks.
func TestDeleteShows(t *testing.T) {
	for _, flush := range []bool{false, true} {
		w := newPairWorld(t, 3, 1)
		r, all := w.replicas[0], &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
		b := scrapes(w.now, 35)
		for i := range b.Series {
			b.Series[i].EFrom = len(b.Exemplars)
			b.Exemplars = append(b.Exemplars, model.Exemplar{T: w.now + 1, Value: 1})
			b.Series[i].ETo = len(b.Exemplars)
		}
		w.apply(w.encode(b))
		if flush {
			w.must2(r.Flush(t.Context()))
		}
		revision := r.Changes(0, &model.ChangesRequest{}, &model.Changes{})
		end := w.now + 20*15_000
		w.apply(w.delete(one(senderLabel, "a"), w.now, end), w.delete(one(senderLabel, "b"), w.now, math.MaxInt64))
		w.checkWhole(r)
		if values, err := r.LabelValues(t.Context(), senderLabel, all); err != nil || fmt.Sprint(values) != "[a]" {
			t.Errorf("flushed %t: senders %v, %v", flush, values, err)
		}
		if ex, err := r.Exemplars(t.Context(), all); err != nil || len(ex) > 0 {
			t.Errorf("flushed %t: exemplars %v, %v", flush, ex, err)
		}
		sel, err := r.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, MaxSeries: 1})
		w.must(err)
		var c model.Columns
		w.must(sel.Series[0].(*selected).ReadWindows(&c, &model.Windows{First: w.now + 100*15_000, Step: 1, Width: 200 * 15_000, Count: 1, Need: model.NeedEnds}))
		if len(c.T) == 0 || c.T[0] <= end {
			t.Errorf("flushed %t: a window begins with the samples at %v", flush, c.T)
		}
		w.must(sel.Close())
		var changed model.Changes
		r.Changes(revision, &model.ChangesRequest{Within: model.TimeRange{MinT: w.now, MaxT: end}}, &changed)
		if len(changed.Times) != 1 || changed.Times[0].MinT > w.now || changed.Times[0].MaxT < end {
			t.Errorf("flushed %t: %v has changed", flush, changed.Times)
		}
	}
}

// TestDeletesOnDisk: a block is written anew when much of it is gone or a purge wants it. Until then
// the manifest knows of the delete, and no longer.
func TestDeletesOnDisk(t *testing.T) {
	w := newPairWorld(t, 4, 1)
	r := w.replicas[0]
	w.apply(w.encode(scrapes(w.now, 35)))
	w.must2(r.Flush(t.Context()))
	has := func(step string, deletes int, samples int64) {
		t.Helper()
		w.must2(r.Flush(t.Context()))
		w.must(r.Maintain(t.Context(), time.UnixMilli(w.now)))
		w.checkWhole(r)
		got := int64(0)
		for _, b := range r.Blocks() {
			got += b.Samples
		}
		if n := len(r.Manifest().Deletes); n != deletes || got != samples || r.Stats().Deletes != deletes {
			t.Errorf("%s: %d deletes are left and %d samples, want %d and %d", step, n, got, deletes, samples)
		}
	}
	w.apply(w.delete(one("none", "x"), math.MinInt64, math.MaxInt64))
	has("nothing is gone", 0, 70)
	w.apply(w.delete(one(senderLabel, "a"), w.now, w.now+15_000))
	has("little is gone", 1, 70)
	w.must(r.Close())
	w.open(r)
	has("after a restart", 1, 70)
	w.apply(AppendPurgeOp(nil))
	has("a purge", 0, 68)
	w.apply(w.delete(one(senderLabel, "b"), w.now, math.MaxInt64))
	has("much is gone", 0, 33)
	w.apply(w.delete(one("__name__", "m"), w.now, math.MaxInt64))
	has("all is gone", 0, 0)
	if n := r.Stats().Deleted; n != 70 {
		t.Errorf("%d samples were counted since the restart", n)
	}
}

// TestDeletesCrash: a power cut at any step of a flush, a compaction and a purge leaves what the log
// says.
func TestDeletesCrash(t *testing.T) {
	w := newPairWorld(t, 5, 1)
	r := w.replicas[0]
	for range 4 {
		w.apply(w.encode(scrapes(w.now, 80)))
		w.must2(r.Flush(t.Context()))
		w.now += pair.Bucket
	}
	w.apply(w.delete(one(senderLabel, "a"), w.now-3*pair.Bucket, w.now), AppendPurgeOp(nil))
	w.apply(w.encode(scrapes(w.now-2*pair.Bucket, 10)))
	steps := map[string]int{}
	r.Shard.opts.Failpoint = func(name string) {
		steps[name]++
		clone := &pairReplica{name: fmt.Sprintf("after %s %d", name, steps[name]), fs: r.fs.CrashClone(w.rng, 50), opts: r.opts}
		clone.opts.FS = clone.fs
		w.open(clone)
		w.checkWhole(clone)
		w.must2(clone.Flush(t.Context()))
		w.purge(clone)
		w.checkWhole(clone)
		if n := len(clone.Manifest().Deletes); n > 0 {
			t.Errorf("%s: %d deletes are left", clone.name, n)
		}
		w.must(clone.Close())
	}
	w.must2(r.Flush(t.Context()))
	w.purge(r)
	w.must(r.Maintain(t.Context(), time.UnixMilli(w.now+40*pair.Bucket)))
	r.Shard.opts.Failpoint = nil
	w.checkWhole(r)
	if steps["merge-before-manifest"] < 2 || steps["flush-before-manifest"] == 0 {
		t.Errorf("the steps were %v", steps)
	}
}

// A replica that has purged and forgotten a delete must not take blocks from one that has not flushed it.
func TestRepairKeepsSamplesDeleted(t *testing.T) {
	w := newPairWorld(t, 4, 2)
	r, other := w.replicas[0], w.replicas[1]
	w.apply(w.encode(scrapes(w.now, 35)))
	w.must2(r.Flush(t.Context()))
	w.must2(other.Flush(t.Context()))
	w.apply(w.delete(one(senderLabel, "a"), w.now, math.MaxInt64), AppendPurgeOp(nil))
	w.must2(r.Flush(t.Context()))
	w.purge(r)
	for i := range 8 {
		if i == 4 {
			w.must2(other.Flush(t.Context()))
		}
		w.borrow(r, other)
		w.checkWhole(r)
	}
	if w.repairs == 0 {
		t.Error("no block was repaired")
	}
}

// sampleDelete has a matcher of each kind.
func sampleDelete() []byte {
	series := []Matchers{{}, one("__name__", "m")[0]}
	for _, kind := range matchTypes {
		series[0] = append(series[0], labels.MustNewMatcher(kind, "a", "b.*"))
	}
	return AppendDeleteOp(nil, series, -5, math.MaxInt64)
}

// FuzzDelete: what is read of an operation is what was written, and survives the manifest.
func FuzzDelete(f *testing.F) {
	f.Add(sampleDelete())
	f.Add([]byte{opDelete, 0, 0, 1, 1, 2, 1, 'a', 1, '('})
	f.Fuzz(func(t *testing.T, op []byte) {
		if CheckDeleteOp(op) != nil {
			return
		}
		d := newReader(op[1:]).deletion()
		b, err := encodeManifest(&Manifest{Deletes: deletes{d}})
		if err != nil {
			t.Fatal(err)
		}
		m, err := decodeManifest("m", b)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range []*Delete{newReader(AppendDeleteOp(nil, d.Series, d.MinT, d.MaxT)[1:]).deletion(), m.Deletes[0]} {
			if x.compare(d) != 0 {
				t.Errorf("%v became %v", d, x)
			}
		}
	})
}
