package shard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"

	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

const halfHour = model.DownsampleInterval

// downsampleWorld extends the model of pairWorld with downsampled intervals. The model applies every
// entry immediately, while the replicas do so whenever they compact.
type downsampleWorld struct {
	*pairWorld
	intervals map[string]map[int64]*rollup.Interval // by series and start
	latest    int64
	estimated int // reads that returned estimates
}

func newDownsampleWorld(t *testing.T, seed uint64, replicas int) *downsampleWorld {
	w := &downsampleWorld{pairWorld: newPairWorld(t, seed, replicas), intervals: map[string]map[int64]*rollup.Interval{}, latest: math.MinInt64}
	w.now = 100 * halfHour
	for _, r := range w.replicas {
		w.must(r.Close())
		o := &r.opts
		o.HotWindow, o.WarmWindow, o.ColdWindow, o.WarmAfter, o.ColdAfter = time.Hour, 2*time.Hour, 4*time.Hour, 2*time.Hour, 5*time.Hour
		w.open(r)
	}
	return w
}

// scrape returns a counter, a gauge and a mixed series of two senders, and a counter of one sender.
func (w *downsampleWorld) scrape(from, to int64) *model.Batch {
	b := &model.Batch{}
	down := w.rng.IntN(6)
	for s := range int64(4) {
		for sender, name := range []string{"a", "b"} {
			ls := labels.FromStrings("__name__", "m", senderLabel, name, "s", fmt.Sprint(s))
			if s == 3 {
				ls = labels.FromStrings("__name__", "m", "s", "3")
			}
			if sender == down || s == 3 && sender == 1 {
				continue
			}
			bs := model.BatchSeries{Key: model.AppendKey(nil, ls), From: len(b.T), HFrom: len(b.Hist), EFrom: len(b.Exemplars)}
			for at := floorTo(from, 60_000) + (3-s)*7_000 + int64(sender)*20_000; at < to; at += 60_000 {
				v, st := float64(at/1000%20_000), at/20_000_000*(s%2)
				switch p := w.rng.Float64(); {
				case p < 0.03:
					continue
				case p < 0.04:
					v = math.Float64frombits(value.StaleNaN)
				case p < 0.06 && s == 2:
					b.Hist = append(b.Hist, model.HistogramSample{T: at, H: tsdbutil.GenerateTestHistogram(3)})
					continue
				case s == 1:
					v = p
				case p > 0.98:
					b.Exemplars = append(b.Exemplars, model.Exemplar{T: at, Value: p})
				}
				b.T, b.V, b.ST = append(b.T, at), append(b.V, v), append(b.ST, st)
			}
			bs.To, bs.HTo, bs.ETo = len(b.T), len(b.Hist), len(b.Exemplars)
			b.Series = append(b.Series, bs)
		}
	}
	return b
}

// remove deletes samples of the matching series from the model.
func (w *downsampleWorld) remove(match Matchers, gone func(t int64) bool) {
	for key, raw := range w.model {
		if match.Fit([]byte(key)) {
			maps.DeleteFunc(raw, func(t int64, _ pairSample) bool { return gone(t) })
			maps.DeleteFunc(w.intervals[key], func(_ int64, iv *rollup.Interval) bool { return !iv.Delete(gone) })
		}
	}
}

func (w *downsampleWorld) deduplicate(before int64) {
	for _, keys := range w.model.groups() {
		for _, holder := range keys {
			for _, key := range keys {
				maps.DeleteFunc(w.model[key], func(t int64, s pairSample) bool {
					iv := w.intervals[holder][floorTo(t, halfHour)]
					return key != holder && t < before && !s.hist && iv != nil && iv.Covers(t)
				})
			}
		}
	}
	w.model.dedup(before)
	w.deduped = before
}

// downsample applies an operation to the model, and returns it.
func (w *downsampleWorld) downsample(rules Cutoffs, label string) []byte {
	groups, verified := w.model.groups(), w.rng.IntN(2) == 0
	if w.latest = max(w.latest, rules.Latest()); label != "" {
		w.deduplicate(max(w.deduped, rules.Latest()))
	} else {
		groups = slices.Collect(slices.Chunk(slices.Concat(groups...), 1))
	}
	for _, keys := range groups {
		starts := map[int64]bool{}
		for _, key := range keys {
			for t := range w.model[key] {
				starts[floorTo(t, halfHour)] = true
			}
		}
		for start := range starts {
			if start < rules.Of([]byte(keys[0])) {
				w.downsampleInterval(keys, start, verified)
			}
		}
	}
	op := AppendDownsampleOp(nil, rules, label)
	if !verified {
		op[1] = downsampleVersion // as in the logs of earlier releases
	}
	return op
}

func (w *downsampleWorld) downsampleInterval(keys []string, start int64, verified bool) {
	inside := func(t int64, _ pairSample) bool { return t >= start && t < start+halfHour }
	merged, owner, most, active, hasOld := pairModel{"": {}}, "", 0, 0, false
	for _, key := range keys {
		n := 0
		for t, s := range w.model[key] {
			if inside(t, s) {
				merged[""][t], n = s, n+1
			}
		}
		if n > most {
			owner, most = key, n
		}
		if old := w.intervals[key][start] != nil; n > 0 || old {
			active, hasOld = active+1, hasOld || old
		}
	}
	c := merged.columns("", math.MaxInt64)
	if len(c.Hist) > 0 || hasOld && active > 1 {
		return
	}
	if hasOld {
		c = w.expected(owner, start, start+halfHour-1)
	}
	iv, ok := rollup.Downsample(c.T, c.V, c.ST)
	if !ok || verified && (len(c.Estimates) > 0 || iv.Misleads(c.T, c.V)) || len(slices.DeleteFunc(c.Estimates, model.Estimate.Replaced)) > 0 {
		return
	}
	for _, key := range keys {
		maps.DeleteFunc(w.model[key], inside)
	}
	if w.intervals[owner] == nil {
		w.intervals[owner] = map[int64]*rollup.Interval{}
	}
	w.intervals[owner][start] = &iv
}

// expected returns the real and estimated samples of a series in a time range.
func (w *downsampleWorld) expected(key string, minT, maxT int64) *model.Columns {
	all := pairModel{key: maps.Clone(w.model[key])}
	raw := w.model.columns(key, math.MaxInt64)
	var c model.Columns
	for _, start := range slices.Sorted(maps.Keys(w.intervals[key])) {
		late := floatsBetween(raw, start, start+halfHour)
		new(rollup.Spreader).Append(&c, w.intervals[key][start], &late)
	}
	for i, t := range c.T {
		if !all[key][t].hist {
			all[key][t] = pairSample{bits: math.Float64bits(c.V[i]), st: uint64(padded(c.ST, len(c.T))[i])}
		}
	}
	out := all.within(key, minT, maxT)
	out.Estimates = model.EstimatesWithin(c.Estimates, minT, maxT)
	return out
}

func seriesNumber(s int) Matchers {
	return Matchers{labels.MustNewMatcher(labels.MatchEqual, "s", fmt.Sprint(s))}
}

func (w *downsampleWorld) write(from, to int64) []byte {
	b := w.scrape(from, to)
	w.sent = append(w.sent, b)
	return w.encode(b)
}

// importInterval writes the summary of a half hour for one series, which replaces its interval.
func (w *downsampleWorld) importInterval(start int64) {
	b := w.scrape(start, start+halfHour)
	s := b.Series[w.rng.IntN(len(b.Series))]
	raw := floatsBetween(&model.Columns{T: b.T[s.From:s.To], V: b.V[s.From:s.To]}, start, start+halfHour)
	iv, ok := rollup.Downsample(raw.T, raw.V, nil)
	if !ok || start < w.cut {
		return
	}
	var c model.Columns
	new(rollup.Spreader).Append(&c, &iv, &model.Columns{})
	c.Estimates[0].Before = start + halfHour
	summary, key := c.Summarize()[0], string(s.Key)
	w.encode(&model.Batch{Series: []model.BatchSeries{{Key: s.Key}}}) // adds the series to the model
	w.op.Reset()
	lim := Limits{MinT: math.MinInt64, MaxT: math.MaxInt64}
	w.op.Add(&model.Batch{Series: []model.BatchSeries{{Key: s.Key, ETo: 1}}, Exemplars: []model.Exemplar{summary.Exemplar()}}, []Item{{Key: s.Key}}, &lim)
	w.apply(slices.Clone(w.op.Bytes(&lim)))
	if w.intervals[key] == nil {
		w.intervals[key] = map[int64]*rollup.Interval{}
	}
	iv, _ = rollup.FromSummary(&summary)
	w.intervals[key][start], w.latest = &iv, max(w.latest, summary.Before)
}

// aligned returns the retention cutoff that takes effect for a proposed one.
func (w *downsampleWorld) aligned(t int64) int64 {
	if t < w.latest && t > math.MinInt64 {
		return rollup.Line(t, halfHour)
	}
	return t
}

func (w *downsampleWorld) step() {
	past := w.now - w.rng.Int64N(12*halfHour)
	switch w.rng.IntN(18) {
	case 15, 16, 17:
		w.importInterval(floorTo(past, halfHour) - halfHour)
	case 0:
		w.apply(w.write(past, past+w.rng.Int64N(2*halfHour)))
	case 1:
		if len(w.sent) > 0 {
			w.apply(w.encode(w.sent[w.rng.IntN(len(w.sent))]))
		}
	case 2, 3, 4:
		var ops [][]byte
		if w.rng.IntN(3) == 0 {
			ops = append(ops, w.write(past-halfHour, past))
		}
		t := floorTo(past, halfHour)
		rules := Cutoffs{{Match: seriesNumber(w.rng.IntN(5)), T: []int64{math.MinInt64, t - 2*halfHour}[w.rng.IntN(2)]}, {T: t}}
		w.apply(append(ops, w.downsample(rules, []string{senderLabel, senderLabel, ""}[w.rng.IntN(3)]))...)
	case 5:
		t := floorTo(past, halfHour/3)
		if t > w.deduped {
			w.deduplicate(t)
		}
		w.apply(AppendDedupOp(nil, t, senderLabel))
	case 6, 7:
		match, maxT := seriesNumber(w.rng.IntN(4)), past+w.rng.Int64N([]int64{90_000, halfHour}[w.rng.IntN(2)])
		if w.remove(match, func(t int64) bool { return t >= past && t <= maxT }); past < w.deduped {
			w.deduplicate(w.deduped)
		}
		w.apply(AppendDeleteOp(nil, []Matchers{match}, past, maxT), AppendPurgeOp(nil))
	case 8:
		cut := floorTo(w.now-14*halfHour, halfHour/3)
		w.apply(AppendCutOp(nil, cut))
		w.cut = max(w.cut, w.aligned(cut))
		w.remove(nil, func(t int64) bool { return t < w.cut })
	case 9: // a retention rule that is lifted again, so that the model needs no cutoff per series
		match, t := seriesNumber(w.rng.IntN(4)), floorTo(past-4*halfHour, halfHour/3)
		w.apply(AppendRetentionOp(nil, w.cut, Cutoffs{{Match: match, T: t}}))
		w.apply(AppendRetentionOp(nil, w.cut, nil))
		t, w.cut = w.aligned(t), w.aligned(w.cut)
		w.remove(match, func(at int64) bool { return at < t })
		w.remove(nil, func(at int64) bool { return at < w.cut })
	default:
		last := w.now
		w.now += w.rng.Int64N(3 * halfHour)
		w.apply(w.write(last, w.now))
	}
}

// check compares a replica with the model, for all time or a random range.
func (w *downsampleWorld) check(r *pairReplica, whole bool) {
	w.t.Helper()
	req := &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
	if !whole {
		req.MinT = w.now - w.rng.Int64N(14*halfHour)
		req.MaxT = req.MinT + 5*60_000 + w.rng.Int64N(4*halfHour)
	}
	sel, err := r.Select(context.Background(), req)
	w.must(err)
	defer func() { w.must(sel.Close()) }()
	for key := range w.model {
		got, want := model.Columns{Fill: model.Fill(w.rng.IntN(3))}, w.expected(key, req.MinT, req.MaxT)
		if i := slices.IndexFunc(sel.Series, func(s model.Series) bool { return string(s.Key()) == key }); i >= 0 {
			w.must(sel.Series[i].Read(&got))
		}
		ranges := want.Estimates
		want.Fill, want.Estimates = got.Fill, nil
		want.AddEstimates(0, ranges)
		what := fmt.Sprintf("%s: %s in [%d, %d] after entry %d", r.name, model.KeyLabels([]byte(key)), req.MinT, req.MaxT, len(w.log))
		if sameColumns(w.t, what, &got, want); len(got.Estimates) > 0 {
			w.estimated++
		}
	}
}

// TestDownsampling checks that replicas return what the model does after every entry, and have the
// same hash, regardless of when they flush, compact, restart and repair.
//
//tier:long
func TestDownsampling(t *testing.T) {
	estimated := 0
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newDownsampleWorld(t, seed, 2)
			for range 70 {
				w.step()
				for _, r := range w.replicas {
					w.work(r)
					w.work(r)
					w.check(r, w.rng.IntN(3) == 0)
				}
				w.sameHash()
			}
			estimated += w.estimated
		})
	}
	if estimated < 20 {
		t.Errorf("only %d reads returned estimates", estimated)
	}
}

// settle flushes and compacts a replica.
func (w *downsampleWorld) settle(r *pairReplica) {
	w.t.Helper()
	w.must2(r.Flush(context.Background()))
	w.must(r.Maintain(context.Background(), time.UnixMilli(w.now)))
}

func TestDownsamplingCrash(t *testing.T) {
	w := newDownsampleWorld(t, 3, 1)
	r, start := w.replicas[0], w.now
	w.now += 20 * halfHour
	w.apply(w.write(start, start+5*halfHour))
	w.settle(r)
	raw := storedSamples(r.Shard)
	w.apply(w.write(start+halfHour, start+2*halfHour), w.downsample(Cutoffs{{T: start + 4*halfHour}}, senderLabel))
	w.apply(w.write(start, start+halfHour/2))
	steps := map[string]int{}
	r.Shard.opts.Failpoint = func(name string) {
		steps[name]++
		clone := &pairReplica{name: fmt.Sprintf("after %s %d", name, steps[name]), fs: r.fs.CrashClone(w.rng, 50), opts: r.opts}
		clone.opts.FS = clone.fs
		w.open(clone)
		w.check(clone, true)
		w.settle(clone)
		w.check(clone, true)
		w.must(clone.Close())
	}
	w.settle(r)
	r.Shard.opts.Failpoint = nil
	if w.check(r, true); steps["block-before-verify"] == 0 || steps["merge-after-manifest"] == 0 || storedSamples(r.Shard) > raw*2/3 {
		t.Errorf("%d of %d samples remain after the steps %v", storedSamples(r.Shard), raw, steps)
	}
}

func TestRawSamplesSurviveFailedVerification(t *testing.T) {
	w := newDownsampleWorld(t, 3, 1)
	r, start := w.replicas[0], w.now
	w.now += 20 * halfHour
	w.apply(w.write(start, start+4*halfHour))
	w.settle(r)
	before := r.Blocks()
	other, err := vfs.ReadFile(r.fs, path.Join(r.Shard.opts.ColdDir, before[0].Name))
	w.must(err)
	w.apply(w.downsample(Cutoffs{{T: start + 4*halfHour}}, ""))
	w.must2(r.Flush(context.Background()))
	r.Shard.opts.Failpoint = func(name string) { // a valid block, but not the one that was written
		if name == "block-before-verify" {
			w.must(vfs.WriteFile(r.fs, path.Join(r.Shard.opts.ColdDir, fmt.Sprintf("%016x%s", r.blocks.nextBlock.Load()-1, blockSuffix)), other))
		}
	}
	if err := r.Maintain(context.Background(), time.UnixMilli(w.now)); err == nil || !strings.Contains(err.Error(), "failed to verify") {
		t.Fatalf("Maintain returned %v", err)
	}
	if !slices.Equal(r.Blocks(), before) {
		t.Errorf("the blocks are %v, want %v", r.Blocks(), before)
	}
	w.must(r.Close())
	w.open(r)
	w.settle(r)
	w.check(r, true)
}

func TestDueDownsampling(t *testing.T) {
	w := newDownsampleWorld(t, 5, 1)
	r, start := w.replicas[0], floorTo(w.now, 8*halfHour)
	w.now = start + 30*halfHour
	run := func(age int64) (due, rewritten bool) {
		w.must2(r.Flush(context.Background()))
		op := r.DueDownsampling(time.UnixMilli(w.now), Cutoffs{{T: w.now - age}}, senderLabel)
		w.settle(r)
		before := r.Manifest().NextBlock
		if op != nil {
			w.apply(op)
			w.settle(r)
		}
		return op != nil, r.Manifest().NextBlock != before
	}
	for _, c := range []struct {
		name           string
		from, to, age  int64
		due, rewritten bool
	}{
		{"no old samples", start, start + 7*halfHour, 30 * halfHour, true, false},
		{"old samples", 0, 0, 20 * halfHour, true, true},
		{"the same cutoff", 0, 0, 19 * halfHour, false, false},
		{"a later cutoff without more samples", 0, 0, 16 * halfHour, true, false},
		{"a few late samples", start, start + 120_000, 16 * halfHour, false, false},
		{"an import", start - 8*halfHour, start, 16 * halfHour, true, true},
	} {
		if c.to > 0 {
			w.apply(w.write(c.from, c.to))
		}
		if due, rewritten := run(c.age); due != c.due || rewritten != c.rewritten {
			t.Errorf("%s: due is %v and rewritten is %v, want %v and %v", c.name, due, rewritten, c.due, c.rewritten)
		}
	}
}

func TestRebuildKeepsDownsampledData(t *testing.T) {
	w := newDownsampleWorld(t, 3, 1)
	r, start := w.replicas[0], w.now
	w.now += 12 * halfHour
	w.apply(w.write(start, start+4*halfHour), w.downsample(Cutoffs{{T: start + 4*halfHour}}, senderLabel))
	w.settle(r)
	w.must(r.Close())
	w.must(r.fs.Remove(path.Join(r.opts.Dir, manifestName)))
	_, err := Rebuild(r.opts, 0, func(_ uint64, least uint32) (uint32, error) { return least, nil })
	w.must(err)
	w.open(r)
	if w.check(r, true); w.estimated == 0 {
		t.Error("no read returned estimates")
	}
}

func TestEstimatesAreCharged(t *testing.T) {
	w := newDownsampleWorld(t, 1, 1)
	r, start := w.replicas[0], w.now
	const n = 20 * halfHour / 1000
	w.now += 40 * halfHour
	b := &model.Batch{Series: []model.BatchSeries{{Key: senderKey("a"), To: n}}}
	for i := range int64(n) {
		b.T = append(b.T, start+i*1000)
		b.V = append(b.V, float64(i))
		b.ST = append(b.ST, 0)
	}
	w.apply(w.encode(b), w.downsample(Cutoffs{{T: start + n*1000}}, ""))
	w.settle(r)
	for bytes, want := range map[int64]error{n * 8: model.ErrLimit, n * 64: nil} {
		ctx, read := budget.New(budget.Options{Bytes: bytes}).Hold(t.Context(), budget.Request{})
		sel, err := r.Select(ctx, &model.SelectRequest{MinT: start, MaxT: w.now})
		w.must(err)
		if err := sel.Series[0].Read(&model.Columns{Fill: model.FillPoint}); !errors.Is(err, want) {
			t.Errorf("Read with %d bytes returned %v", bytes, err)
		}
		all := &model.Windows{First: w.now, Width: w.now - start, Count: 1, Need: model.NeedAll}
		if err := sel.Series[0].ReadWindows(&model.Columns{Fill: model.FillPoint}, all); !errors.Is(err, want) {
			t.Errorf("ReadWindows with %d bytes returned %v", bytes, err)
		}
		w.must(sel.Close())
		read.Close()
	}
}

// TestDownsampledSamplesChangeTheirSender reads a range in which the sender that gets the interval has
// no raw samples, before and after the compaction.
func TestDownsampledSamplesChangeTheirSender(t *testing.T) {
	w := newDownsampleWorld(t, 1, 1)
	r, start := w.replicas[0], w.now
	b := &model.Batch{}
	for i, sender := range []string{"a", "b"} {
		from := len(b.T)
		for at := start + int64(i)*20*60_000; at < start+int64(2+i)*10*60_000; at += 60_000 {
			b.T, b.V, b.ST = append(b.T, at), append(b.V, float64(at)), append(b.ST, 0)
		}
		b.Series = append(b.Series, model.BatchSeries{Key: senderKey(sender), From: from, To: len(b.T)})
	}
	w.apply(w.encode(b), w.downsample(Cutoffs{{T: start + halfHour}}, senderLabel))
	for range 2 {
		sel, err := r.Select(t.Context(), &model.SelectRequest{MinT: start + 21*60_000, MaxT: start + halfHour})
		w.must(err)
		c := model.Columns{Fill: model.FillSpread}
		for _, s := range sel.Series {
			w.must(s.Read(&c))
		}
		if w.must(sel.Close()); len(c.T) != 9 {
			t.Errorf("read %d samples, want 9", len(c.T))
		}
		w.settle(r)
	}
}
