package bucketdata

import (
	"bytes"
	"cmp"
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// seriesReader reads, deduplicates and emits the series of a part. In all of its columns, ST is as long as T.
type seriesReader struct {
	step       *step
	options    *Options
	counts     *counts
	corruption corruption
	emit       func(*model.Batch) error
	done       func(int64)

	chooser  pair.Chooser
	iterator chunkenc.Iterator
	first    model.Columns // of the first replica; its memory is reused for the next series
	samples  []sample      // of one downsampled hour; reused
	summary  model.Summary // likewise, of half an hour
}

// read emits the series that starts at an entry of the table.
func (r *seriesReader) read(t *table, first int) error {
	members, err := t.members(first, r.options)
	if err != nil {
		return err
	}
	slices.SortStableFunc(members, func(a, b member) int {
		return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(a.replica, b.replica))
	})
	for series := range runs(members, func(m member) string { return string(m.key) }) { // several only if hashes collide
		if err := r.readSeries(series); err != nil {
			return err
		}
	}
	return nil
}

// readSeries emits the members of one series, which are sorted by replica.
func (r *seriesReader) readSeries(members []member) error {
	if slices.ContainsFunc(members, func(m member) bool { return m.overridden != members[0].overridden }) {
		r.counts.merged++
	}
	var replicas []*model.Columns
	var sources []downsampled
	for replica := range runs(members, func(m member) string { return m.replica }) {
		raw := &r.first
		if len(replicas) > 0 {
			raw = &model.Columns{}
		}
		*raw = model.Columns{T: raw.T[:0], ST: raw.ST[:0], V: raw.V[:0]}
		for _, m := range replica {
			if d := r.readMember(m, raw); len(d.windows) > 0 {
				sources = append(sources, d)
			}
		}
		sortColumns(raw) // The blocks of one replica can overlap, as those of Mimir's ingesters do.
		replicas = append(replicas, raw)
	}
	merged := replicas[0]
	if len(replicas) > 1 {
		merged = &model.Columns{}
		r.chooser.Merge(merged, replicas)
	}
	var summaries []model.Exemplar
	if len(sources) > 0 {
		summaries = r.addDownsampled(merged, sources)
		r.counts.recordExample(members[0].key)
	}
	return r.emitSeries(members[0].key, merged, summaries)
}

// readMember appends the raw samples of a member in the step to raw, and returns the downsampled ones.
func (r *seriesReader) readMember(m member, raw *model.Columns) downsampled {
	d := downsampled{resolution: m.block.resolution, isCounter: hasCounterName(m.key)}
	deleted, err := m.block.tombstones.Get(m.ref)
	if err != nil {
		r.corruption.add(m.block.block, err)
		return d
	}
	size := 0
	for _, meta := range m.chunks {
		if !r.step.overlaps(meta) {
			continue
		}
		chunk, _, err := m.block.chunks.ChunkOrIterable(meta)
		if err != nil {
			r.corruption.add(m.block.block, err)
			continue
		}
		size += len(chunk.Bytes())
		switch {
		case chunk.Encoding() != aggregateEncoding: // Thanos has also written these to downsampled blocks.
			err = r.appendRaw(raw, chunk, deleted)
		case d.resolution == 0:
			err = errors.New("a chunk is downsampled, but meta.json specifies no resolution")
		default:
			err = d.addChunk(chunk.Bytes(), r.step)
		}
		if err != nil {
			r.corruption.add(m.block.block, err)
		}
	}
	r.done(int64(size))
	return d
}

func (r *seriesReader) appendRaw(dst *model.Columns, chunk chunkenc.Chunk, deleted tombstones.Intervals) error {
	r.iterator = chunk.Iterator(r.iterator)
	it := r.iterator
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		t := it.AtT()
		if !r.step.contains(t) || transfer.Deleted(deleted, t) {
			continue
		}
		switch kind {
		case chunkenc.ValFloat:
			_, v := it.At()
			appendFloat(dst, t, it.AtST(), v)
		case chunkenc.ValHistogram:
			_, h := it.AtHistogram(nil)
			dst.Hist = append(dst.Hist, model.HistogramSample{T: t, ST: it.AtST(), H: h})
		case chunkenc.ValFloatHistogram:
			_, h := it.AtFloatHistogram(nil)
			dst.Hist = append(dst.Hist, model.HistogramSample{T: t, ST: it.AtST(), FH: h})
		}
	}
	return it.Err()
}

// emitSeries emits the summaries and the samples in the selected time range. The samples are filtered last,
// so that the range does not affect the deduplication.
func (r *seriesReader) emitSeries(key []byte, c *model.Columns, summaries []model.Exemplar) error {
	minT, maxT := r.options.MinT, r.options.MaxT
	c.DropRanges(0, []model.Estimate{{MinT: math.MinInt64, MaxT: minT - 1}, {MinT: maxT + 1, MaxT: math.MaxInt64}})
	c.Hist = slices.DeleteFunc(c.Hist, func(h model.HistogramSample) bool { return h.T < minT || h.T > maxT })
	if len(c.T)+len(c.Hist)+len(summaries) == 0 {
		return nil
	}
	batch := model.Batch{
		Series: []model.BatchSeries{{Key: key, To: len(c.T), HTo: len(c.Hist), ETo: len(summaries)}},
		T:      c.T, V: c.V, Hist: c.Hist, Exemplars: summaries,
	}
	if slices.ContainsFunc(c.ST, func(st int64) bool { return st != 0 }) {
		batch.ST = c.ST
	}
	return r.emit(&batch)
}

func appendFloat(c *model.Columns, t, st int64, v float64) {
	c.T = append(c.T, t)
	c.ST = append(c.ST, st)
	c.V = append(c.V, v)
}

// sortColumns sorts samples by time, and keeps the first of those with equal timestamps.
func sortColumns(c *model.Columns) {
	slices.SortStableFunc(c.Hist, func(a, b model.HistogramSample) int { return cmp.Compare(a.T, b.T) })
	c.Hist = slices.CompactFunc(c.Hist, func(a, b model.HistogramSample) bool { return a.T == b.T })
	if isIncreasing(c.T) {
		return
	}
	order := make([]int, len(c.T))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(c.T[a], c.T[b]) })
	sorted := model.Columns{Hist: c.Hist}
	for _, i := range slices.CompactFunc(order, func(a, b int) bool { return c.T[a] == c.T[b] }) {
		appendFloat(&sorted, c.T[i], c.ST[i], c.V[i])
	}
	*c = sorted
}

func isIncreasing(times []int64) bool {
	for i := 1; i < len(times); i++ {
		if times[i] <= times[i-1] {
			return false
		}
	}
	return true
}

// runs yields the longest sequences of consecutive elements that have the same key.
func runs[E any, K comparable](list []E, key func(E) K) iter.Seq[[]E] {
	return func(yield func([]E) bool) {
		for rest := list; len(rest) > 0; {
			k, n := key(rest[0]), 1
			for n < len(rest) && key(rest[n]) == k {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}
