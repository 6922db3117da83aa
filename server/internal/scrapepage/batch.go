package scrapepage

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// keyChunkBytes is the unit in which a Batch gets the memory for its keys.
const keyChunkBytes = 16 << 10

type keyChunk [keyChunkBytes]byte

// Batch is a model.Batch with the buffers for building it. It is valid until Release.
type Batch struct {
	model.Batch
	// Duplicates is the number of samples that were dropped because their series has another with the same timestamp.
	Duplicates int
	// Markers is the number of stale markers.
	Markers int
	// NewKeyBytes is the size of the keys of the series that were not in the Table.
	NewKeyBytes int

	pool      *Pool
	class     sizeClass
	chunks    []*keyChunk
	free      []byte            // the rest of the last chunk
	listed    []*series         // the next List.series
	refs      []model.SeriesRef // of the first elements of listed
	untracked []*series         // had no timestamp in the previous scrape, and have one now

	reportFrom, reportTo int // the range of Series from Result.AddReport
}

// IsReport reports whether the element of Series at a position is from Result.AddReport, and not from the target.
func (b *Batch) IsReport(position int) bool { return b.reportFrom <= position && position < b.reportTo }

// NewBatch returns an empty Batch for about a number of samples and stale markers.
func (p *Pool) NewBatch(samples int) *Batch {
	class := classOf(samples)
	b := p.batches.get(class)
	b.class = class
	b.pool = p
	return b
}

// Release returns the buffers of the Batch to its Pool.
func (b *Batch) Release() {
	pool := b.pool
	for _, chunk := range b.chunks {
		pool.keyChunks.Put(chunk)
	}
	if !worthPooling(batchEntryBytes * cap(b.Series)) {
		return
	}
	b.Reset()
	clear(b.listed)
	clear(b.refs)
	*b = Batch{Batch: b.Batch, class: b.class, listed: b.listed[:0], refs: b.refs[:0]}
	pool.batches.put(b.class, b, cap(b.Series))
}

// grow allocates space for a number of samples and stale markers. The elements of refs then keep their addresses.
func (b *Batch) grow(samples, markers int) {
	b.Series = slices.Grow(b.Series, samples+markers)
	b.T = slices.Grow(b.T, samples+markers)
	b.V = slices.Grow(b.V, samples+markers)
	b.listed = slices.Grow(b.listed, samples+markers)
	b.Refs = slices.Grow(b.Refs, samples)
	b.refs = slices.Grow(b.refs, samples)
}

// key returns the key of a series in the memory of the batch.
func (b *Batch) key(s *series) []byte {
	n := s.keyLen()
	if n > keyChunkBytes/4 {
		return s.appendKey(make([]byte, 0, n))
	}
	if n > len(b.free) {
		chunk := b.pool.keyChunks.Get().(*keyChunk)
		b.chunks = append(b.chunks, chunk)
		b.free = chunk[:]
	}
	key := s.appendKey(b.free[:0:n])
	b.free = b.free[n:]
	return key
}

// addSeries lists a series, and returns a reference to it without a number.
func (b *Batch) addSeries(s *series) *model.SeriesRef {
	b.listed = append(b.listed, s)
	b.refs = append(b.refs, model.NewSeriesRef(asString(b.key(s))))
	return &b.refs[len(b.refs)-1]
}

// timeOf returns the timestamp of an entry, each of which has one sample.
func (b *Batch) timeOf(entry int32) int64 {
	e := &b.Series[entry]
	if e.To > e.From {
		return b.T[e.From]
	}
	return b.Hist[e.HFrom].T
}

// addFloat adds an entry with one sample. ST stays empty until a sample has a start.
func (b *Batch) addFloat(key []byte, time, start int64, v float64) {
	n := len(b.T)
	if start != 0 && len(b.ST) == 0 {
		b.ST = append(slices.Grow(b.ST, cap(b.T)), make([]int64, n)...)
	}
	if start != 0 || len(b.ST) > 0 {
		b.ST = append(b.ST, start)
	}

	b.Series = append(b.Series, model.BatchSeries{Key: key, From: n, To: n + 1})
	b.T = append(b.T, time)
	b.V = append(b.V, v)
}

func (b *Batch) addHistogram(key []byte, time, start int64, e *extra) {
	n := len(b.Hist)
	b.Series = append(b.Series, model.BatchSeries{Key: key, HFrom: n, HTo: n + 1})
	b.Hist = append(b.Hist, model.HistogramSample{T: time, ST: start, H: e.h, FH: e.fh})
}

// addExemplars adds exemplars to the last entry.
func (b *Batch) addExemplars(exemplars []model.Exemplar) {
	entry := &b.Series[len(b.Series)-1]
	entry.EFrom = len(b.Exemplars)
	b.Exemplars = append(b.Exemplars, exemplars...)
	entry.ETo = len(b.Exemplars)
}

// addMarker must follow all samples, because it adds no reference.
func (b *Batch) addMarker(s *series, time int64) {
	b.addFloat(b.key(s), time, 0, math.Float64frombits(value.StaleNaN))
	b.Markers++
}
