package shard

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	hourMillis = 3_600_000
	dayMillis  = 24 * hourMillis
)

// newDaysWorld returns a world whose blocks are long enough to have rollups.
func newDaysWorld(t *testing.T, seed uint64) (*pairWorld, *pairReplica) {
	w := newPairWorld(t, seed, 1)
	r, o := w.replicas[0], &w.replicas[0].opts
	w.must(r.Close())
	o.HotWindow, o.WarmWindow, o.ColdWindow = 12*time.Hour, 24*time.Hour, 48*time.Hour
	o.WarmAfter, o.ColdAfter = 12*time.Hour, 48*time.Hour
	w.open(r)
	return w, r
}

// writeKinds writes a counter, an integer gauge, a decimal gauge and a 0/1 gauge.
func (w *pairWorld) writeKinds(sender string, from, to int64) {
	b := &model.Batch{}
	for kind := range 4 {
		key := model.AppendKey(nil, labels.FromStrings("__name__", "m", senderLabel, sender, "kind", fmt.Sprint(kind)))
		s := model.BatchSeries{Key: key, From: len(b.T)}
		for t := from + int64(kind)*7000; t < to; t += 30_000 {
			v := []float64{float64(t % (7 * hourMillis) / 1000), float64(w.rng.IntN(1000)), float64(w.rng.IntN(1000)) / 100, float64(min(1, t%(5*hourMillis)/200_000))}[kind]
			if kind%2 == 1 && t/dayMillis%2 == 1 && w.rng.IntN(50) == 0 { // gaps, and buckets with few samples
				t += 30_000 * w.rng.Int64N(80)
				if t >= to {
					break
				}
			}
			if w.rng.IntN(2000) == 0 {
				v = math.Float64frombits(value.StaleNaN)
			}
			b.T, b.V, b.ST = append(b.T, t+w.rng.Int64N(3)*int64(kind%2)), append(b.V, v), append(b.ST, 0)
		}
		s.To = len(b.T)
		b.Series = append(b.Series, s)
	}
	w.apply(w.encode(b))
}

func (w *pairWorld) maintain(r *pairReplica) {
	w.t.Helper()
	w.must2(r.Flush(w.t.Context()))
	w.must(r.Maintain(w.t.Context(), time.UnixMilli(w.now)))
}

// evaluate returns, for each window, what a need promises.
func evaluate(c *model.Columns, w *model.Windows) (out [][5]float64) {
	for k := range int64(w.Count) {
		end := w.First + k*w.Step
		from, _ := slices.BinarySearch(c.T, end-w.Width+1)
		var count, first, firstT, second, last, lastT, sum, resets, least, most float64
		for i := from; i < len(c.T) && c.T[i] <= end; i++ {
			v := c.V[i]
			if value.IsStaleNaN(v) {
				if v = -1; w.Need != model.NeedLast {
					continue
				}
			}
			if count == 0 {
				first, firstT, least, most = v, float64(c.T[i]), v, v
			} else if v < last {
				resets += last
			}
			if count++; len(c.N) > 0 {
				count += float64(c.N[i] - 1)
			}
			second, last, lastT, sum, least, most = last, v, float64(c.T[i]), sum+v, min(least, v), max(most, v)
		}
		out = append(out, map[model.Need][5]float64{
			model.NeedEnds: {count, first, firstT, last, lastT}, model.NeedCounter: {count, first, firstT, last, resets},
			model.NeedMin: {count, least}, model.NeedMax: {count, most}, model.NeedLast: {last, lastT},
			model.NeedLastTwo: {count, second, last, lastT}, model.NeedSum: {count, sum}, model.NeedAll: {count, sum, resets, most},
		}[w.Need])
	}
	return out
}

// compareWindows compares the merged senders of every series with the model, and adds up the sources.
func (w *pairWorld) compareWindows(r *pairReplica, win model.Windows) (total model.Columns) {
	w.t.Helper()
	last := win.First + int64(win.Count-1)*win.Step
	in := wholeBuckets(win.First-win.Width+1, last)
	sel, err := r.Select(w.t.Context(), &model.SelectRequest{MinT: in.MinT - pair.Margin, MaxT: in.MaxT + pair.Margin})
	w.must(err)
	defer func() { w.must(sel.Close()) }()
	byKind := map[string][]model.Series{}
	for _, s := range sel.Series {
		byKind[s.Labels().Get("kind")] = append(byKind[s.Labels().Get("kind")], s)
	}
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		senders := byKind[kind]
		var got, want model.Columns
		parts := make([]*model.Columns, len(senders))
		for i, s := range senders {
			parts[i] = &model.Columns{}
			w.must(s.Read(parts[i]))
		}
		(&pair.Chooser{}).MergeRange(&want, parts, in.MinT, in.MaxT)
		merged, err := senders[0].(model.MergeableSeries).ReadMerged(&got, &win, senders)
		if w.must(err); !merged.OK {
			w.t.Fatalf("%+v: the series was not read in windows", win)
		}
		if a, b := evaluate(&got, &win), evaluate(&want, &win); !slices.Equal(a, b) {
			w.t.Fatalf("%s: kind %s, %+v:\n got %v\nwant %v", r.name, kind, win, a, b)
		}
		total.RolledUp += got.RolledUp
		total.Summarized += got.Summarized
	}
	return total
}

//tier:long
func TestReadWindowsMatchesRead(t *testing.T) {
	needs := []model.Need{model.NeedAll, model.NeedEnds, model.NeedCounter, model.NeedMin, model.NeedMax, model.NeedLast, model.NeedLastTwo, model.NeedSum}
	var rolledUp, summarized [model.NeedAll + 1]int64
	for seed := range uint64(4) {
		w, r := newDaysWorld(t, seed)
		for w.now = 0; w.now < 6*dayMillis; {
			from := w.now
			w.now += 3*hourMillis + w.rng.Int64N(9*hourMillis)
			w.writeKinds("a", from, w.now-w.rng.Int64N(2)*pair.Bucket)
			late := w.rng.Int64N(w.now)
			switch w.rng.IntN(5) {
			case 0:
				w.writeKinds("a", late, late+w.rng.Int64N(200_000)+30_000)
			case 1:
				w.writeKinds([]string{"a", "b"}[seed%2], late, late+w.rng.Int64N(2*hourMillis)+30_000)
			case 2:
				w.apply(w.delete(one("kind", fmt.Sprint(w.rng.IntN(4))), late, late+hourMillis))
			}
			if w.now < 6*dayMillis {
				w.maintain(r)
			}
		}
		w.checkWhole(r)
		for i := range 160 {
			step := []int64{20 * 60_000, hourMillis / 2, hourMillis, 3 * hourMillis, dayMillis}[w.rng.IntN(5)]
			win := model.Windows{Need: needs[i%len(needs)], Step: step, Count: 1 + w.rng.IntN(int(5*dayMillis/step)),
				First: w.rng.Int64N(48)*hourMillis + w.rng.Int64N(3)/2*w.rng.Int64N(hourMillis),
				Width: []int64{step, step + 30_000, step + 60_000, 300_000, 130_000, 2 * step}[w.rng.IntN(6)]}
			c := w.compareWindows(r, win)
			rolledUp[win.Need] += c.RolledUp
			summarized[win.Need] += c.Summarized
		}
	}
	for _, need := range needs[1:] {
		if rolledUp[need] == 0 || summarized[need] == 0 && need != model.NeedLastTwo {
			t.Errorf("need %d read %d samples from rollups and %d from statistics", need, rolledUp[need], summarized[need])
		}
	}
}

// The senders write in short episodes, which leaves open buckets, and chunks that end near the edges of buckets.
//
//tier:long,arm64
func TestReadWindowsMatchesReadInOpenBuckets(t *testing.T) {
	for seed := range uint64(4) {
		w, r := newDaysWorld(t, seed)
		for w.now = 0; w.now < 8*hourMillis; {
			for kind := range 30 {
				for _, sender := range []string{"a", "b"} {
					if w.rng.IntN(3) == 0 {
						continue
					}
					from := w.now + w.rng.Int64N(60_000)
					w.writeEvery(sender, fmt.Sprint(kind), from, w.now+180_000+w.rng.Int64N(90_000), 30_000)
				}
			}
			w.must2(r.Flush(t.Context()))
			w.now += 270_000 + w.rng.Int64N(2)*w.rng.Int64N(2*pair.Bucket)
		}

		for range 20 {
			step := []int64{15_000, 7 * 60_000, 50 * 60_000}[w.rng.IntN(3)]
			first := w.rng.Int64N(4 * hourMillis)
			w.compareWindows(r, model.Windows{Need: model.NeedAll, First: first, Step: step, Count: int(4 * hourMillis / step), Width: 90_000})
		}
	}
}

func rollupFiles(w *pairWorld, r *pairReplica) (files []string) {
	for _, dir := range []string{"s", "s/warm", "s/cold"} {
		names, err := r.fs.List(dir)
		w.must(err)
		for _, name := range names {
			if strings.Contains(name, rollupSuffix) {
				files = append(files, dir+"/"+name)
			}
		}
	}
	return files
}

// hourly covers the first two days.
func hourly() model.Windows {
	return model.Windows{First: hourMillis, Step: hourMillis, Width: hourMillis, Count: 48, Need: model.NeedMax}
}

// A rollup file that is missing, corrupt or from another block changes no result and is rebuilt.
//
//tier:basic,arm64
func TestBadRollupsAreRebuilt(t *testing.T) {
	w, r := newDaysWorld(t, 1)
	w.writeKinds("a", 0, 4*dayMillis)
	w.now = 10 * dayMillis
	w.maintain(r)
	all, files := w.compareWindows(r, hourly()).RolledUp, rollupFiles(w, r)
	if all < 3*5000 || len(files) != 2 {
		t.Fatalf("read %d samples from the rollups in %v", all, files)
	}
	good, err := vfs.ReadFile(r.fs, files[0])
	w.must(err)
	other, err := vfs.ReadFile(r.fs, files[1])
	w.must(err)
	cases := [][]byte{nil, {}, other, good[:len(good)/2]}
	for bit := 0; bit < 8*len(good); bit += 1 + w.rng.IntN(min(8*len(good)-bit, 8000)) {
		cases = append(cases, slices.Clone(good))
		cases[len(cases)-1][bit/8] ^= 1 << (bit % 8)
	}
	for i, content := range cases {
		w.must(r.Close())
		if w.must(r.fs.Remove(files[0])); content != nil {
			w.must(vfs.WriteFile(r.fs, files[0], content))
		}
		if w.open(r); i%2 == 0 {
			w.must(r.Scrub(t.Context(), nil))
		} else if n := w.compareWindows(r, hourly()).RolledUp; n >= all {
			t.Fatalf("case %d: read %d samples from corrupt rollups", i, n)
		}
		w.maintain(r)
		if rebuilt, err := vfs.ReadFile(r.fs, files[0]); err != nil || !slices.Equal(rebuilt, good) || !r.Sound() {
			t.Fatalf("case %d: the rollups were not rebuilt: %v", i, err)
		}
	}
}

// Rollups are built after a crash at any step, and none outlives its block.
func TestRollupsAfterCrash(t *testing.T) {
	w, r := newDaysWorld(t, 2)
	w.now = 2 * dayMillis
	w.writeKinds("a", 0, w.now)
	steps := map[string]int{}
	r.Shard.opts.Failpoint = func(name string) {
		steps[name]++
		clone := &pairReplica{name: "after " + name, fs: r.fs.CrashClone(w.rng, 50), opts: r.opts}
		clone.opts.FS = clone.fs
		w.open(clone)
		w.compareWindows(clone, hourly())
		w.maintain(clone)
		if files := rollupFiles(w, clone); len(files) != len(clone.Blocks()) || w.compareWindows(clone, hourly()).RolledUp == 0 {
			t.Errorf("%s: %d blocks have the rollups %v", clone.name, len(clone.Blocks()), files)
		}
		w.must(clone.Close())
	}
	w.maintain(r)
	w.now += 3 * 365 * dayMillis
	w.maintain(r)
	r.Shard.opts.Failpoint = nil
	if files := rollupFiles(w, r); len(files) != 1 || !strings.HasPrefix(files[0], "s/cold/") || steps["rollups-before-finish"] < 3 {
		t.Errorf("the rollups are %v after the steps %v", files, steps)
	}
}

func TestLateSamplesDoNotRewriteLargeBlocks(t *testing.T) {
	w, r := newDaysWorld(t, 3)
	w.writeKinds("a", 0, 2*dayMillis)
	w.now = 10 * dayMillis
	w.maintain(r)
	large := r.Blocks()[0]
	for range 30 {
		at := w.rng.Int64N(2*dayMillis - 60_000)
		w.writeKinds("a", at, at+30_000)
		w.maintain(r)
		if blocks := r.Blocks(); len(blocks) != 2 || blocks[0] != large || blocks[1].Tier != Cold {
			t.Fatalf("a late sample left the blocks %+v", blocks)
		}
	}
	w.checkWhole(r)
	w.writeKinds("a", 1, 7*hourMillis)
	w.maintain(r)
	if blocks := r.Blocks(); len(blocks) != 1 {
		t.Errorf("many late samples left the blocks %+v", blocks)
	}
	w.checkWhole(r)
}

func TestDisableRollups(t *testing.T) {
	w, r := newDaysWorld(t, 4)
	r.Shard.opts.DisableRollups = true
	w.now = 2 * dayMillis
	w.writeKinds("a", 0, w.now)
	w.maintain(r)
	if files := rollupFiles(w, r); len(files) > 0 || w.compareWindows(r, hourly()).RolledUp > 0 {
		t.Errorf("rollups are in use: %v", files)
	}
}
