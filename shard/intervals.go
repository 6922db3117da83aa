package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
)

// intervals are the downsampled data of one series. In a merger, they are independent of its raw
// samples, which are newer wherever the two overlap. Only a read combines them; see estimate.
type intervals []rollup.Interval

// sorted puts the intervals in time order. Of two with the same start, which only a repair or a
// rebuilt manifest can produce, it keeps the later one.
func (ivs intervals) sorted() intervals {
	slices.SortStableFunc(ivs, func(a, b rollup.Interval) int { return cmp.Compare(a.Start(), b.Start()) })
	out := ivs[:0]
	for i := range ivs {
		if i+1 == len(ivs) || ivs[i+1].Start() != ivs[i].Start() {
			out = append(out, ivs[i])
		}
	}
	return out
}

// within returns the sorted intervals that overlap a time range.
func (ivs intervals) within(minT, maxT int64) intervals {
	for len(ivs) > 0 && ivs[0].Start()+rollup.IntervalLength <= minT {
		ivs = ivs[1:]
	}
	for len(ivs) > 0 && ivs[len(ivs)-1].Start() > maxT {
		ivs = ivs[:len(ivs)-1]
	}
	return ivs
}

// at returns the sorted interval that contains t, or nil.
func (ivs intervals) at(t int64) *rollup.Interval {
	i, _ := slices.BinarySearchFunc(ivs, t, func(iv rollup.Interval, t int64) int {
		return cmp.Compare(iv.Start()+rollup.IntervalLength-1, t)
	})
	if i == len(ivs) || ivs[i].Start() > t {
		return nil
	}
	return &ivs[i]
}

// drop removes the samples that are gone from the intervals from an index on.
func (ivs intervals) drop(from int, gone func(t int64) bool) intervals {
	out := ivs[:from]
	for _, iv := range ivs[from:] {
		if iv.Delete(gone) {
			out = append(out, iv)
		}
	}
	return out
}

// samples returns the number of real samples.
func (ivs intervals) samples() (n int) {
	for i := range ivs {
		n += len(ivs[i].T)
	}
	return n
}

// floatsBetween returns the floats of c in [minT, maxT), without copying them.
func floatsBetween(c *model.Columns, minT, maxT int64) model.Columns {
	i, _ := slices.BinarySearch(c.T, minT)
	j, _ := slices.BinarySearch(c.T, maxT)
	return model.Columns{T: c.T[i:j], V: c.V[i:j], ST: c.ST[min(i, len(c.ST)):min(j, len(c.ST))]}
}

// appendFloats appends the floats of src to dst.
func appendFloats(dst, src *model.Columns) {
	if len(src.ST)+len(dst.ST) > 0 {
		dst.ST = padded(append(padded(dst.ST, len(dst.T)), src.ST...), len(dst.T)+len(src.T))
	}
	dst.T, dst.V = append(dst.T, src.T...), append(dst.V, src.V...)
}

// estimatedBytes returns the memory of the samples that the intervals represent, in growing columns.
func (ivs intervals) estimatedBytes() int {
	samples := 0
	for i := range ivs {
		for _, n := range ivs[i].N {
			samples += int(n)
		}
	}
	return samples * floatBytes * 5 / 4
}

// estimate replaces the intervals of the finished r.m with their real and estimated samples, and lists
// the estimates that overlap a time range.
func (x *selected) estimate(r *seriesReader, minT, maxT int64) {
	m := &r.m
	if len(m.intervals) == 0 {
		return
	}
	out, done := &m.spare, int64(math.MinInt64)
	out.Reset()
	r.group.spreader.SetFill(r.fill, x.Key())
	for i := range m.intervals {
		iv := &m.intervals[i]
		start := iv.Start()
		raw, late := floatsBetween(&m.cols, done, start), floatsBetween(&m.cols, start, start+rollup.IntervalLength)
		appendFloats(out, &raw)
		r.group.spreader.Append(out, iv, &late)
		done = start + rollup.IntervalLength
	}
	raw := *m
	raw.clip(done, math.MaxInt64)
	appendFloats(out, &raw.cols)
	var replaced []model.Estimate // by histograms that were written later
	for _, h := range m.hist {
		replaced = append(replaced, model.Estimate{MinT: h.t, MaxT: h.t})
	}
	out.DropRanges(0, replaced)
	out.Estimates = model.EstimatesWithin(out.Estimates, minT, maxT)
	x.date(out.Estimates)
	m.cols, m.spare, m.intervals = *out, m.cols, m.intervals[:0]
}

// date sets the time up to which the series is downsampled. The current rules do not specify it for
// imported data, or if they have changed.
func (x *selected) date(estimates []model.Estimate) {
	last := lastDownsampling(x.sel.dedups)
	cutoff := last.rules().Of(x.Key())
	for i := range estimates {
		if estimates[i].Before = cutoff; cutoff <= estimates[i].MaxT {
			estimates[i].Before = downsampledTo(x.sel.dedups)
		}
	}
}

// dropCovered removes the raw floats before t that duplicate the downsampled data of another sender.
// The members must be finished.
func dropCovered(members []*merger, t int64) {
	for _, holder := range members {
		for _, m := range members {
			if m == holder || len(holder.intervals) == 0 {
				continue
			}
			had := len(m.cols.T)
			m.dropFloats(0, func(at int64) bool {
				iv := holder.intervals.at(at)
				return at < t && iv != nil && iv.Covers(at)
			})
			m.deduped += int64(had - len(m.cols.T))
		}
	}
}

// downsampleStage applies the downsampling of an entry to the members of a group.
func (g *groupScratch) downsampleStage(members []*selected, c *Dedup) {
	if c.T > math.MinInt64 { // they have just been deduplicated, and the same rule applies to all
		g.downsample(g.members[:len(members)], c.rules().Of(members[0].Key()), c.Downsample)
		return
	}
	for i, x := range members {
		g.downsample(g.members[i:i+1], c.rules().Of(x.Key()), c.Downsample)
	}
}

// downsample replaces the raw floats before a cutoff with intervals. The senders must be finished and
// deduplicated. Their samples are summarized together, because queries merge them.
func (g *groupScratch) downsample(senders []*merger, cutoff int64, d *Downsampling) {
	added := make([]intervals, len(senders))
	var all intervals
	for from := int64(math.MinInt64); ; {
		first := cutoff
		for _, m := range senders {
			if i, _ := slices.BinarySearch(m.cols.T, from); i < len(m.cols.T) {
				first = min(first, m.cols.T[i])
			}
		}
		if first == cutoff {
			break
		}
		if from = first + 1; !rollup.Downsamplable(first) {
			continue
		}
		start := model.DownsampleStart(first)
		if owner, iv, ok := g.downsampleInterval(senders, start, d); ok {
			added[owner], all = append(added[owner], iv), append(all, iv)
		}
		from = start + rollup.IntervalLength
	}
	if len(all) == 0 {
		return
	}
	g.downsampled = true
	for i, m := range senders {
		rest := all
		m.dropFloats(0, func(t int64) bool {
			rest = rest.within(t, math.MaxInt64)
			return len(rest) > 0 && rest[0].Start() <= t
		})
		m.intervals = append(m.intervals, added[i]...).sorted()
	}
}

// downsampleInterval summarizes the floats of one interval, for the sender that has most of them.
//
// It skips an interval with native histograms. It also skips one that is already downsampled, unless
// its samples have been written again, so that nothing is estimated.
func (g *groupScratch) downsampleInterval(senders []*merger, start int64, d *Downsampling) (owner int, _ rollup.Interval, ok bool) {
	end, most, active := start+rollup.IntervalLength, 0, 0
	var old *rollup.Interval
	var raw model.Columns
	g.merged.reset()
	for i, m := range senders {
		h, _ := slices.BinarySearchFunc(m.hist, start, func(b blob, t int64) int { return cmp.Compare(b.t, t) })
		if h < len(m.hist) && m.hist[h].t < end {
			return 0, rollup.Interval{}, false
		}
		own, iv := floatsBetween(&m.cols, start, end), m.intervals.at(start)
		if len(own.T) > most {
			owner, most, raw = i, len(own.T), own
		}
		if len(own.T) > 0 || iv != nil {
			old, active = cmp.Or(iv, old), active+1
		}
		appendFloats(&g.merged.cols, &own)
	}
	if old != nil {
		g.merged.reset()
		g.spreader.Append(&g.merged.cols, old, &raw)
		if active > 1 || slices.ContainsFunc(g.merged.cols.Estimates, func(e model.Estimate) bool { return d.KeepLate || !e.Replaced() }) {
			return 0, rollup.Interval{}, false
		}
	}
	g.merged.finish()
	iv, ok := rollup.Downsample(g.merged.cols.T, g.merged.cols.V, g.merged.cols.ST)
	if ok && d.Verified && iv.Misleads(g.merged.cols.T, g.merged.cols.V) {
		return 0, rollup.Interval{}, false
	}
	return owner, iv, ok
}

// keptPerChunk is the number of real samples at which a chunk of intervals ends: about six days.
const keptPerChunk = 2048

func (bw *blockWriter) writeIntervals(w *block.Writer, ivs intervals) error {
	for len(ivs) > 0 {
		n, samples := 1, len(ivs[0].T)
		for ; n < len(ivs) && samples+len(ivs[n].T) <= keptPerChunk; n++ {
			samples += len(ivs[n].T)
		}
		bw.buf = bw.intervalCodec.EncodeIntervals(bw.buf[:0], ivs[:n])
		last := ivs[n-1].T
		if err := w.AddChunk(chunk.Downsampled, ivs[0].T[0], last[len(last)-1], samples, nil, bw.buf); err != nil {
			return err
		}
		ivs = ivs[n:]
	}
	return nil
}

// readIntervals appends the intervals of a chunk to r.m.
func (r *seriesReader) readIntervals(m *block.ChunkMeta, data []byte) (err error) {
	had := len(r.m.intervals)
	if r.m.intervals, err = r.group.codec.DecodeIntervals(r.m.intervals, data); err != nil {
		return err
	}
	r.dec.Decoded += int64(len(data))
	if n := r.m.intervals[had:].samples(); n != m.Count {
		return fmt.Errorf("chunk contains %d samples, but the index lists %d", n, m.Count)
	}
	return nil
}

// verifyBlock reads a new block back, and compares its contents with the hash of what was written.
func (bw *blockWriter) verifyBlock(ctx context.Context, name string, want *xxhash.Digest) (err error) {
	bw.opts.fail("block-before-verify")
	br, err := bw.opts.IndexCache.OpenIn(ctx, bw.opts.storage(), name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, br.Close()) }()
	if err := br.Load(); err != nil {
		return err
	}
	r := seriesReader{ctx: ctx}
	got, scan := xxhash.New(), br.Scan()
	for ord := range uint32(br.Meta().Series) {
		r.m.reset()
		r.ex = r.ex[:0]
		if err := scan.Seek(ord); err != nil {
			return err
		}
		if err := r.readBlock(&liveBlock{r: br}, scan.List, math.MinInt64, math.MaxInt64); err != nil {
			return err
		}
		bw.buf = hashSeries(got, bw.buf, scan.Key, &r.m, r.ex)
	}
	if got.Sum64() != want.Sum64() {
		return fmt.Errorf("%s differs from the samples that were written to it", name)
	}
	return nil
}

// recoverDownsampling records in a rebuilt manifest that a block has downsampled data, so that reads
// and retention still treat its intervals as a whole.
func (m *Manifest) recoverDownsampling(r *block.Reader) error {
	scan, latest := r.Scan(), downsampledTo(m.Dedups)
	for ord := range uint32(r.Meta().Series) {
		if err := scan.Seek(ord); model.IsDamage(err) {
			continue // reads report it
		} else if err != nil {
			return err
		}
		if hasIntervals(scan.Chunks, latest, math.MaxInt64) {
			latest = model.DownsampleStart(scan.Chunks[len(scan.Chunks)-1].MaxT) + rollup.IntervalLength
			m.Dedups = []Dedup{{T: math.MinInt64, Downsample: &Downsampling{Latest: latest}}}
		}
	}
	return nil
}
