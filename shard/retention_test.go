package shard

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// cutoffOf is the model's cutoff for a series.
func (w *pairWorld) cutoffOf(key string) int64 {
	for _, c := range w.rules {
		if matchAll(model.KeyLabels([]byte(key)), c.Match) {
			return max(w.cut, c.T)
		}
	}
	return w.cut
}

// retain changes the model's retention rules and returns the operation that does the same.
func (w *pairWorld) retain(cut int64, rules ...Cutoff) []byte {
	w.cut, w.rules = cut, rules
	for key, samples := range w.model {
		cutoff := w.cutoffOf(key)
		maps.DeleteFunc(samples, func(at int64, _ pairSample) bool { return at < cutoff })
	}
	return AppendRetentionOp(nil, cut, rules)
}

// someRules returns up to three overlapping rules, with times that may be earlier than before.
func (w *pairWorld) someRules() (rules Cutoffs) {
	for range w.rng.IntN(4) {
		c := Cutoff{T: floorTo(w.now-w.rng.Int64N(40*pair.Bucket), pair.Bucket)}
		if w.rng.IntN(5) > 0 {
			c.Match = Matchers{labels.MustNewMatcher(matchTypes[w.rng.IntN(len(matchTypes))], "s", fmt.Sprint(w.rng.IntN(3)))}
		}
		if w.rng.IntN(5) == 0 {
			c.T = math.MinInt64
		}
		rules = append(rules, c)
	}
	return rules
}

// settle flushes a replica and runs maintenance until it has checked the blocks that it wrote.
func (w *pairWorld) settle(r *pairReplica) {
	w.t.Helper()
	if r.cut != nil {
		r.Unfreeze(r.cut)
		r.cut = nil
	}
	w.must2(r.Flush(w.t.Context()))
	for range 2 {
		w.must(r.Maintain(w.t.Context(), time.UnixMilli(w.now)))
	}
}

// TestRetentionRules advances, replaces and removes rules between writes, deletes and deduplications,
// while replicas independently flush, compact, restart, install snapshots and repair blocks.
//
//tier:long
func TestRetentionRules(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newPairWorld(t, 9000+seed, 2)
			for range 60 {
				switch w.rng.IntN(10) {
				case 0, 1:
					before, cut := w.encode(w.batch(w.now-3*pair.Bucket, w.now)), int64(math.MinInt64)
					if w.rng.IntN(2) == 0 {
						cut = floorTo(w.now-w.rng.Int64N(60*pair.Bucket), pair.Bucket)
					}
					w.apply(before, w.retain(cut, w.someRules()...))
				case 2:
					rules := slices.Clone(w.rules)
					for i := range rules {
						if rules[i].T > math.MinInt64 {
							rules[i].T += w.rng.Int64N(3) * pair.Bucket
						}
					}
					w.apply(w.retain(w.cut, rules...))
				case 3:
					minT := w.now - w.rng.Int64N(40*pair.Bucket)
					w.apply(w.delete(w.someSeries(), minT, minT+w.rng.Int64N(6*pair.Bucket)))
				default:
					w.step()
				}
				for _, r := range w.replicas {
					w.work(r)
					w.check(r)
				}
				if w.rng.IntN(4) == 0 {
					w.sameHash()
				}
			}
			for _, r := range w.replicas {
				w.settle(r)
				if former := r.Manifest().Retention.former(); len(former) > 0 {
					t.Errorf("%s: former rules remain after maintenance: %v", r.name, former)
				}
				w.checkWhole(r)
			}
			w.sameHash()
		})
	}
}

// classes returns n samples, 15 seconds apart, and an exemplar for each of the series s="0" to s="2".
func classes(from int64, n int) *model.Batch {
	b := &model.Batch{}
	for s := range 3 {
		bs := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "m", "s", fmt.Sprint(s))), From: len(b.T), EFrom: s, ETo: s + 1}
		for k := range int64(n) {
			b.T, b.V, b.ST = append(b.T, from+k*15_000), append(b.V, float64(k)), append(b.ST, 0)
		}
		bs.To = len(b.T)
		b.Series, b.Exemplars = append(b.Series, bs), append(b.Exemplars, model.Exemplar{T: from, Value: 1})
	}
	return b
}

func class(s string, t int64) Cutoff { return Cutoff{one("s", s)[0], t} }

// TestRulesHideImmediately checks every kind of read, in the head and in a block.
func TestRulesHideImmediately(t *testing.T) {
	for _, flush := range []bool{false, true} {
		w := newPairWorld(t, 3, 1)
		r, all := w.replicas[0], &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}
		w.apply(w.encode(classes(w.now, 80)))
		if flush {
			w.must2(r.Flush(t.Context()))
		}
		w.apply(w.retain(w.cut, class("0", w.now), class("2", math.MinInt64), Cutoff{T: w.now}))
		revision := r.Changes(0, &model.ChangesRequest{}, &model.Changes{})
		w.apply(w.retain(w.cut, class("0", w.now+pair.Bucket), class("2", math.MinInt64), Cutoff{T: w.now + 2*pair.Bucket}))
		w.checkWhole(r)
		if values, err := r.LabelValues(t.Context(), "s", all); err != nil || fmt.Sprint(values) != "[0 2]" {
			t.Errorf("flushed %t: label values %v, %v", flush, values, err)
		}
		if ex, err := r.Exemplars(t.Context(), all); err != nil || len(ex) != 1 || ex[0].Labels.Get("s") != "2" {
			t.Errorf("flushed %t: exemplars %v, %v", flush, ex, err)
		}
		sel, err := r.Select(t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64, MaxSeries: 2})
		w.must(err)
		var c model.Columns
		w.must(sel.Series[0].(*selected).ReadWindows(&c, &model.Windows{First: w.now + 100*15_000, Step: 1, Width: 200 * 15_000, Count: 1, Need: model.NeedEnds}))
		if len(c.T) == 0 || c.T[0] != w.now+pair.Bucket {
			t.Errorf("flushed %t: a window has the samples at %v", flush, c.T)
		}
		w.must(sel.Close())
		var changed model.Changes
		r.Changes(revision, &model.ChangesRequest{Within: allTime}, &changed)
		if want := []model.TimeRange{{MinT: w.now, MaxT: w.now + 3*pair.Bucket - 1}}; !slices.Equal(changed.Times, want) {
			t.Errorf("flushed %t: changed ranges %v, want %v", flush, changed.Times, want)
		}
	}
}

// TestRulesRewriteOnce checks that a block is rewritten once per rule, when that rule's series have
// expired in all of it, and that advancing the rules adds nothing to the manifest.
func TestRulesRewriteOnce(t *testing.T) {
	w := newPairWorld(t, 4, 1)
	r := w.replicas[0]
	w.apply(w.encode(classes(w.now, 80))) // two buckets, in one block
	w.settle(r)
	first := r.Manifest().NextBlock
	for step, want := range []struct {
		rewrites uint64
		samples  int64
	}{{0, 243}, {0, 243}, {1, 162}, {1, 162}, {1, 162}, {2, 81}, {2, 81}, {2, 81}} {
		at := w.now + int64(step)*pair.Bucket
		w.apply(w.retain(w.cut, class("0", at), class("none", at-pair.Bucket), class("1", at-3*pair.Bucket)))
		w.settle(r)
		w.must(r.Close())
		w.open(r)
		w.checkWhole(r)
		m := r.Manifest()
		if len(m.Blocks) != 1 || m.NextBlock-first != want.rewrites || m.Blocks[0].Samples != want.samples {
			t.Fatalf("step %d: %d rewrites and blocks %+v, want %+v", step, m.NextBlock-first, m.Blocks, want)
		}
		if m.Retention.Index != 2 || len(m.Retention.Former) > 0 || m.Retention.unchecked(&m.Blocks[0]) {
			t.Fatalf("step %d: state %+v, block %+v", step, m.Retention, m.Blocks[0])
		}
	}
}

// TestRepairAcrossRuleChange checks that a repair cannot restore expired samples from a replica that
// has not flushed the removal of their rule.
func TestRepairAcrossRuleChange(t *testing.T) {
	w := newPairWorld(t, 4, 2)
	r, other := w.replicas[0], w.replicas[1]
	w.apply(w.encode(classes(w.now, 80)))
	w.settle(r)
	w.settle(other)
	w.apply(w.retain(w.cut, class("0", w.now+pair.Bucket)))
	w.settle(other) // the expired samples stay in its block
	w.apply(w.retain(w.cut))
	w.settle(r)
	for i := range 16 {
		if i == 8 {
			w.must2(other.Flush(t.Context()))
		}
		w.borrow(r, other)
		w.checkWhole(r)
		w.settle(r)
	}
	if w.repairs == 0 {
		t.Error("no block was repaired")
	}
}

// TestRulesCrash cuts the power at every step of the flush and the rewrites after a change of the rules.
func TestRulesCrash(t *testing.T) {
	w := newPairWorld(t, 5, 1)
	r := w.replicas[0]
	for range 3 {
		w.apply(w.encode(classes(w.now, 80)))
		w.must2(r.Flush(t.Context()))
		w.now += 2 * pair.Bucket
	}
	w.apply(w.retain(w.cut, class("0", w.now-pair.Bucket)))
	w.apply(w.retain(w.cut, class("1", w.now-3*pair.Bucket)))
	w.apply(w.encode(classes(w.now-4*pair.Bucket, 10)))
	steps := map[string]int{}
	r.Shard.opts.Failpoint = func(name string) {
		steps[name]++
		clone := &pairReplica{name: fmt.Sprintf("after %s %d", name, steps[name]), fs: r.fs.CrashClone(w.rng, 50), opts: r.opts}
		clone.opts.FS = clone.fs
		w.open(clone)
		w.checkWhole(clone)
		w.settle(clone)
		w.checkWhole(clone)
		if former := clone.Manifest().Retention.former(); len(former) > 0 {
			t.Errorf("%s: former rules remain: %v", clone.name, former)
		}
		w.must(clone.Close())
	}
	w.settle(r)
	r.Shard.opts.Failpoint = nil
	w.checkWhole(r)
	if steps["merge-before-manifest"] < 3 || steps["flush-before-manifest"] == 0 {
		t.Errorf("the steps were %v", steps)
	}
}

// sampleRetention has a matcher of each kind, an unlimited rule and a rule for all series.
func sampleRetention() []byte {
	sets := newReader(sampleDelete()[1:]).deletion().Series
	return AppendRetentionOp(nil, -pair.Bucket, Cutoffs{{sets[0], 5 * pair.Bucket}, {sets[1], math.MinInt64}, {nil, pair.Bucket}})
}

// FuzzRetention checks that an operation that decodes survives both the log and the manifest.
func FuzzRetention(f *testing.F) {
	f.Add(sampleRetention()[1:])
	f.Add([]byte{0, 1, 1, 2, 1, 'a', 1, '(', 0})
	f.Add(AppendRetentionOp(nil, math.MaxInt64, Cutoffs{{nil, math.MaxInt64}, {nil, math.MinInt64 + 1}})[1:])
	f.Fuzz(func(t *testing.T, op []byte) {
		r := newReader(op)
		cut, rules := r.Varint(), r.cutoffs()
		if r.Bad {
			return
		}
		h := newHead(&Symbols{})
		for i := range uint64(2) {
			if _, err := h.apply(i+1, AppendRetentionOp(PayloadHeader(nil), cut, rules)); err != nil {
				t.Fatal(err)
			}
		}
		b, err := encodeManifest(&Manifest{Retention: h.mu.retention})
		if err != nil {
			t.Fatal(err)
		}
		m, err := decodeManifest("m", b)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.Retention.Rules; !got.Covers(rules) || !rules.Covers(got) || h.mu.cut != cut || m.Retention.Index > 1 {
			t.Errorf("%d and %v became %d and %+v", cut, rules, h.mu.cut, m.Retention)
		}
	})
}
