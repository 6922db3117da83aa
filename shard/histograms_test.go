package shard

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// histogramWorld has one replica that writes columnar chunks and one that does not.
type histogramWorld struct {
	*pairWorld
	generators []*histogramGenerator
	want       []map[int64]blob // by series; a float has no data
}

func newHistogramWorld(t *testing.T, seed uint64, calm ...int) *histogramWorld {
	w := &histogramWorld{pairWorld: newPairWorld(t, seed, 2)}
	w.now = 0
	for _, r := range w.replicas {
		w.must(r.Close())
		o := &r.opts
		o.HotWindow, o.WarmWindow, o.ColdWindow, o.WarmAfter, o.ColdAfter = 6*time.Hour, 12*time.Hour, 12*time.Hour, 6*time.Hour, 12*time.Hour
		w.open(r)
	}
	for _, n := range calm {
		w.generators, w.want = append(w.generators, newHistogramGenerator(w.rng, n)), append(w.want, map[int64]blob{})
	}
	return w
}

func (w *histogramWorld) send(series int, b *model.Batch) {
	key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "s", fmt.Sprint(series)))
	b.Series = []model.BatchSeries{{Key: key, To: len(b.T), HTo: len(b.Hist)}}
	for _, t := range b.T {
		w.want[series][t] = blob{t: t}
	}
	for i, h := range b.Hist {
		w.want[series][h.T] = blob{t: h.T, st: h.ST, data: AppendHistogram(nil, &b.Hist[i])}
	}
	lim := Limits{MinT: math.MinInt64, MaxT: math.MaxInt64}
	w.op.Reset()
	w.replicas[0].Encode(&w.op, b, []Item{{Hash: model.HashKey(key), Key: key}}, &lim)
	w.apply(w.op.Bytes(&lim))
}

const histogramInterval = 15_000

// write adds samples to a series from one time to another. Some are float stale markers.
func (w *histogramWorld) write(series int, from, to int64) {
	b, g := &model.Batch{}, w.generators[series]
	for t := from; t < to; t += histogramInterval {
		if w.rng.IntN(10*g.calm) == 0 {
			b.T, b.V = append(b.T, t), append(b.V, math.Float64frombits(value.StaleNaN))
		} else {
			b.Hist = append(b.Hist, g.next(t))
		}
	}
	w.send(series, b)
}

func (w *histogramWorld) advance(samples int64) {
	for s := range w.generators {
		w.write(s, w.now+int64(s)*3000, w.now+samples*histogramInterval)
	}
	w.now += samples * histogramInterval
}

// checkSamples verifies that all replicas return exactly the samples that were written.
func (w *histogramWorld) checkSamples() {
	w.t.Helper()
	hashes := map[uint64]bool{}
	for _, r := range w.replicas {
		_, hash, err := r.Hash(w.t.Context())
		w.must(err)
		hashes[hash] = true
		sel, err := r.Select(w.t.Context(), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
		w.must(err)
		for s, want := range w.want {
			var c model.Columns
			w.must(sel.Series[s].Read(&c))
			got := map[int64]blob{}
			for _, t := range c.T {
				got[t] = blob{t: t}
			}
			for i, h := range c.Hist {
				got[h.T] = blob{t: h.T, st: h.ST, data: AppendHistogram(nil, &c.Hist[i])}
			}
			if len(c.T)+len(c.Hist) != len(want) || !maps.EqualFunc(got, want, func(a, b blob) bool { return a.st == b.st && bytes.Equal(a.data, b.data) }) {
				w.t.Fatalf("%s: series %d differs: got %d samples, want %d", r.name, s, len(c.T)+len(c.Hist), len(want))
			}
		}
		w.must(sel.Close())
	}
	if len(hashes) != 1 {
		w.t.Fatal("the replicas have different hashes")
	}
}

// describeWindow returns what a need promises about the histograms of one window.
func describeWindow(c *model.HistogramColumns, minT, maxT int64, need model.Need) (out []byte) {
	var rows []int
	samples := 0
	for i, _ := slices.BinarySearch(c.T, minT); i < len(c.T) && c.T[i] <= maxT; i++ {
		if c.Layout[i] == model.StaleLayout && need != model.NeedLast {
			continue
		}
		if rows, samples = append(rows, i), samples+1; len(c.N) > 0 {
			samples += int(c.N[i]) - 1
		}
	}
	if need != model.NeedLast {
		out = fmt.Append(out, samples)
	}
	for k, i := range rows {
		last := k == len(rows)-1
		ends := last || k == 0
		switch {
		case need == model.NeedLast && !last, need == model.NeedLastTwo && k < len(rows)-2, need == model.NeedEnds && !ends:
		case need == model.NeedCounter && !ends && c.Hint[i] == histogram.NotCounterReset && c.Hint[rows[k+1]] == histogram.NotCounterReset:
		case c.Layout[i] == model.StaleLayout:
			out = fmt.Append(out, "stale", c.T[i])
		default:
			var h histogram.FloatHistogram
			c.At(i, &h)
			out = appendFloatHistogram(fmt.Append(out, c.T[i], c.Reset[i] && c.Hint[i] == histogram.UnknownCounterReset), &h)
		}
	}
	return out
}

// histogramReads counts how series were read.
type histogramReads struct{ direct, merged, rolledUp, bytes int64 }

// compareWindows compares ReadWindows with the conversion of all samples.
func (w *histogramWorld) compareWindows(r *pairReplica, win model.Windows, fields model.HistogramFields) (n histogramReads) {
	w.t.Helper()
	sel, err := r.Select(w.t.Context(), &model.SelectRequest{MinT: win.First - win.Width + 1, MaxT: win.First + int64(win.Count-1)*win.Step})
	w.must(err)
	defer func() { w.must(sel.Close()) }()
	for _, s := range sel.Series {
		got, want := model.Columns{Histograms: &model.HistogramColumns{Fields: fields}}, model.Columns{Histograms: &model.HistogramColumns{Fields: fields}}
		w.must(s.Read(&want))
		w.must(s.ReadWindows(&got, &win))
		if len(got.Hist) > 0 {
			n.merged++
		} else if len(got.Histograms.T) > 0 {
			n.direct++
		}
		n.rolledUp, n.bytes = n.rolledUp+got.RolledUp, n.bytes+got.Bytes
		if len(want.Hist) == 0 || len(got.T) > 0 && len(got.Hist) == 0 { // no window has a histogram
			continue
		}
		if a, b := got.ConvertHistograms(), want.ConvertHistograms(); a != b {
			w.t.Fatalf("%s: %s, %+v: floats were lost or added", r.name, s.Labels(), win)
		}
		for k := range int64(win.Count) {
			end := win.First + k*win.Step
			if a, b := describeWindow(got.Histograms, end-win.Width+1, end, win.Need), describeWindow(want.Histograms, end-win.Width+1, end, win.Need); !bytes.Equal(a, b) {
				w.t.Fatalf("%s: %s, %+v, fields %d, window %d:\n got %q\nwant %q", r.name, s.Labels(), win, fields, k, a, b)
			}
		}
	}
	return n
}

// disturb does what senders and operators do besides appending.
func (w *histogramWorld) disturb() {
	s := w.rng.IntN(len(w.generators))
	recent := max(0, w.now-w.rng.Int64N(1<<w.rng.IntN(10))*histogramInterval-histogramInterval) + int64(s)*3000
	switch r := w.replicas[w.rng.IntN(2)]; w.rng.IntN(8) {
	case 0: // overwrites, or late samples between the others
		w.write(s, recent+w.rng.Int64N(2), min(w.now, recent+3*histogramInterval))
	case 1:
		w.send(s, &model.Batch{T: []int64{recent}, V: []float64{[]float64{1, math.Float64frombits(value.StaleNaN)}[w.rng.IntN(2)]}})
	case 2: // a retry
		if b := w.want[s][recent]; b.data != nil {
			h, err := DecodeHistogram(b.data, b.t, b.st)
			w.must(err)
			w.send(s, &model.Batch{Hist: []model.HistogramSample{h}})
		}
	case 3:
		w.apply(w.delete(one("s", fmt.Sprint(s)), recent+1, recent+100_000))
		maps.DeleteFunc(w.want[s], func(t int64, _ blob) bool { return recent < t && t <= recent+100_000 })
	case 4: // a flush that is abandoned
		frozen := r.Freeze()
		w.advance(1 + w.rng.Int64N(50))
		w.write(s, recent, recent+1)
		r.Unfreeze(frozen)
	default:
		w.maintain(r)
	}
}

var histogramSeeds = flag.Int("histogram-seeds", 1, "number of seeds of TestHistogramsMatchModel")

//tier:long
func TestHistogramsMatchModel(t *testing.T) {
	needs := []model.Need{model.NeedAll, model.NeedEnds, model.NeedCounter, model.NeedLast, model.NeedLastTwo}
	var total histogramReads
	for seed := range uint64(*histogramSeeds) {
		w := newHistogramWorld(t, seed, 3, 40, 500, 500)
		for round := 0; w.now < 26*hourMillis; round++ {
			w.advance(1 + w.rng.Int64N(1<<w.rng.IntN(11)))
			w.disturb()
			step := []int64{20_000, 60_000, hourMillis / 2, hourMillis, 3 * hourMillis}[w.rng.IntN(5)]
			win := model.Windows{Need: needs[round%len(needs)], Step: step, Count: 1 + w.rng.IntN(24),
				Width: []int64{step, step + 15_000, step + 60_000, 300_000, 50_000, 2 * step}[w.rng.IntN(6)]}
			win.First = (w.now/step-w.rng.Int64N(2*int64(win.Count)))*step + w.rng.Int64N(4)/3*w.rng.Int64N(step)
			n := w.compareWindows(w.replicas[w.rng.IntN(4)/3], win, model.HistogramFields(w.rng.IntN(3)))
			total.direct, total.merged, total.rolledUp = total.direct+n.direct, total.merged+n.merged, total.rolledUp+n.rolledUp
			if round%32 == 31 {
				w.checkSamples()
			}
		}
		w.checkSamples()
	}
	if total.direct < total.merged || total.merged == 0 || total.rolledUp == 0 {
		t.Errorf("not every way of reading was tested: %+v", total)
	}
}

func blockBytes(r *pairReplica) (n int64) {
	for _, b := range r.Blocks() {
		n += b.Bytes
	}
	return n
}

// plainHistogramShard returns a shard that has the samples of TestHistogramConversionAndRollups in plain chunks, as they were
// written below feature level 4.
func plainHistogramShard(t *testing.T) *vfs.MemFS {
	packed, err := os.ReadFile("testdata/plain-histograms.tar.zst")
	require.NoError(t, err)
	unpacked, err := zstd.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	defer unpacked.Close()

	mem := vfs.NewMem()
	require.NoError(t, mem.MkdirAll("s"))
	archive := tar.NewReader(unpacked)
	for {
		file, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return mem
		}
		require.NoError(t, err)

		data, err := io.ReadAll(archive)
		require.NoError(t, err)
		require.NoError(t, vfs.WriteFile(mem, "s/"+file.Name, data))
	}
}

// Blocks with plain chunks are readable with and without their rollup files. Compaction converts
// them, after which aligned queries use rollups.
//
//tier:long,arm64
func TestHistogramConversionAndRollups(t *testing.T) {
	w := newHistogramWorld(t, 1, 2000, 2000)
	for _, g := range w.generators {
		g.gauge, g.float = false, false
	}
	r, win := w.replicas[1], model.Windows{First: hourMillis, Step: hourMillis, Width: hourMillis + 15_000, Count: 11, Need: model.NeedCounter}
	w.advance(12 * 240)
	w.now = 6 * hourMillis
	w.must(r.Close())
	r.fs = plainHistogramShard(t)
	r.opts.FS = r.fs
	w.open(r)
	plain, files := blockBytes(r), rollupFiles(w.pairWorld, r)
	if n := w.compareWindows(r, win, model.AllHistogramFields); n.direct != 2 || n.rolledUp != 0 || len(files) == 0 || r.Stats().RollupBytes[Hot] == 0 {
		t.Fatalf("plain chunks: %+v, rollup files %v", n, files)
	}
	w.now = 2 * dayMillis
	w.maintain(r)
	if w.checkSamples(); blockBytes(r) > plain/4 {
		t.Errorf("compaction reduced %d bytes only to %d", plain, blockBytes(r))
	}
	for _, need := range []model.Need{model.NeedCounter, model.NeedEnds, model.NeedLast, model.NeedLastTwo} {
		for _, win.Width = range []int64{hourMillis, hourMillis + 15_000, hourMillis + 60_000, 300_000} {
			win.Need = need
			if n := w.compareWindows(r, win, model.AllHistogramFields); n.rolledUp < 2*6*240 {
				t.Errorf("%+v: %+v", win, n)
			}
		}
	}
	name := rollupFiles(w.pairWorld, r)[0]
	good, err := vfs.ReadFile(r.fs, name)
	w.must(err)
	w.must(r.Close())
	w.must(vfs.WriteFile(r.fs, name, slices.Concat(good[:100], []byte{^good[100]}, good[101:])))
	w.open(r)
	w.compareWindows(r, win, model.AllHistogramFields)
	w.maintain(r)
	if rebuilt, err := vfs.ReadFile(r.fs, name); err != nil || !bytes.Equal(rebuilt, good) {
		t.Errorf("corrupt rollups were not rebuilt: %v", err)
	}
}

func TestHistogramCountSkipsBuckets(t *testing.T) {
	w := newHistogramWorld(t, 1, 1)
	w.send(0, &model.Batch{Hist: poissonHistograms(w.rng, 960, 100)})
	w.maintain(w.replicas[0])
	win := model.Windows{First: 300_000, Step: 60_000, Width: 300_000, Count: 230, Need: model.NeedCounter}
	all, count := w.compareWindows(w.replicas[0], win, model.AllHistogramFields), w.compareWindows(w.replicas[0], win, model.HistogramCount)
	if count.direct != 1 || count.bytes*2 > all.bytes {
		t.Errorf("decoded %d bytes for the counts, and %d for all fields", count.bytes, all.bytes)
	}
}

func TestHeadCompressesHistograms(t *testing.T) {
	const samples = 960
	size, w := 0, newHistogramWorld(t, 1, 1)
	for _, h := range poissonHistograms(rand.New(rand.NewPCG(1, 1)), samples, 100) {
		w.send(0, &model.Batch{Hist: []model.HistogramSample{h}})
		size += len(AppendHistogram(nil, &h))
	}
	if got := w.replicas[0].Stats().HeadBytes; got <= 0 || got > int64(size)/2 {
		t.Errorf("the head uses %d bytes for %d bytes of histograms", got, size)
	}
	h := newHead(&Symbols{})
	c, no := blobsOf(poissonHistograms(w.rng, 30, 100)), uint32(0)
	allocations := testing.AllocsPerRun(10, func() {
		no += histTailSamples
		s := newSeries(no-1, 0) // its first tail is a long one
		for i := range c.t {
			h.addBlobLocked(&s, c.at(i), false)
		}
	})
	if allocations > 6 {
		t.Errorf("%v allocations for a new series and %d samples", allocations, len(c.t))
	}
}

func TestTieredHistograms(t *testing.T) {
	w := newHistogramWorld(t, 1, 1)
	tier, r := newTierWorld(w.pairWorld), w.replicas[0]
	w.send(0, &model.Batch{Hist: poissonHistograms(w.rng, 12*240, 10)})
	w.now = 2 * dayMillis
	if n := tier.tierAll(); n != 1 {
		t.Fatalf("%d windows moved to the object store", n)
	}
	w.maintain(r)
	read := func(win model.Windows) (requests int, c model.Columns) {
		sel, err := r.Select(t.Context(), &model.SelectRequest{MaxT: w.now})
		w.must(err)
		before, c := tier.store.Requests(), model.Columns{Histograms: &model.HistogramColumns{}}
		w.must(errors.Join(sel.Series[0].ReadWindows(&c, &win), sel.Close()))
		return int(tier.store.Requests() - before), c
	}
	win := model.Windows{First: hourMillis, Step: hourMillis, Width: hourMillis, Count: 12, Need: model.NeedCounter}
	if requests, c := read(win); requests > 0 || c.RolledUp != 12*240 {
		t.Errorf("aligned windows: %d requests, %d samples from rollups", requests, c.RolledUp)
	}
	win.First += 100_000
	if requests, c := read(win); requests != 1 || len(c.Histograms.T) == 0 {
		t.Errorf("unaligned windows: %d requests, %d entries", requests, len(c.Histograms.T))
	}
	w.compareWindows(r, win, model.AllHistogramFields)
	w.checkSamples()
}

const histogramRollupGolden = "testdata/rollup-histograms.v1.golden"

// goldenRollupChunk describes the chunk of which histogramRollupGolden is the rollup.
func goldenRollupChunk() *block.ChunkMeta {
	return &block.ChunkMeta{MaxT: 239 * histogramInterval, Count: 240}
}

//tier:basic,arm64
func TestHistogramRollupGolden(t *testing.T) {
	var rb histogramRollupBuilder
	var samples []model.HistogramSample
	for i := range int64(240) {
		samples = append(samples, model.HistogramSample{T: i * histogramInterval, H: tsdbutil.GenerateTestHistogram(i % 150)})
	}
	all := blobsOf(samples)
	chunks, _ := encodeAll(&rb.enc, all, 240, chunk.Balanced)
	require.NoError(t, rb.encode(chunks[0], rollupGrid(Cold)))
	if *rewrite {
		require.NoError(t, os.WriteFile(histogramRollupGolden, rb.buf, 0o600))
	}
	golden, err := os.ReadFile(histogramRollupGolden)
	require.NoError(t, err)
	for _, encoded := range [][]byte{golden, rb.buf} {
		var h chunk.Histograms
		counts, err := openHistogramRollup(&rb.dec, encoded, goldenRollupChunk(), &h, nil)
		require.NoError(t, errors.Join(err, rb.dec.HistogramColumns(&h, h.Columns)))
		// The kept samples are 0 and 1, 149 and 150 (a reset), 220 and 221 (five minutes), and 236 to 239.
		require.Equal(t, []int64{1, 1, 148, 1, 70, 1, 15, 1, 1, 1}, counts)
		for i, at := range h.T {
			require.EqualValues(t, samples[at/histogramInterval].H.Count, h.Column(chunk.CountColumn)[i])
		}
	}
}

// FuzzHistogramRollup passes any rollup through the read path.
func FuzzHistogramRollup(f *testing.F) {
	golden, err := os.ReadFile(histogramRollupGolden)
	require.NoError(f, err)
	f.Add(golden, byte(0))
	f.Fuzz(func(t *testing.T, encoded []byte, how byte) {
		var d chunk.Decoder
		var h chunk.Histograms
		var r histogramReducer
		counts, err := openHistogramRollup(&d, encoded, goldenRollupChunk(), &h, nil)
		if err != nil {
			return
		}
		c := model.Columns{Histograms: &model.HistogramColumns{Fields: model.HistogramFields(how % 3)}}
		r.reset(&d, &c, &model.Windows{First: hourMillis, Width: 2 * hourMillis, Count: 1, Need: model.NeedCounter}, nil)
		if r.addChunk(&h, counts, math.MinInt64, math.MaxInt64) == nil && c.Histograms.Samples() > 240 {
			t.Errorf("the rollup of 240 samples represents %d", c.Histograms.Samples())
		}
	})
}
