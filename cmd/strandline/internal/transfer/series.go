package transfer

import (
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"

	"github.com/strandline-db/strandline/shard/model"
)

// Series collects samples of one series for a batch. The zero value is ready; its memory is used
// again for the next series.
type Series struct {
	Key   []byte
	batch model.Batch
}

// Add adds a float without a start timestamp.
func (s *Series) Add(t int64, v float64) { s.AddWithStart(0, t, v) }

// AddWithStart adds a float with a start timestamp, which is 0 if it is unknown.
func (s *Series) AddWithStart(st, t int64, v float64) {
	b := &s.batch
	if st != 0 || len(b.ST) > 0 {
		b.ST = append(b.ST, make([]int64, len(b.T)-len(b.ST))...)
		b.ST = append(b.ST, st)
	}
	b.T = append(b.T, t)
	b.V = append(b.V, v)
}

// AddHistogram adds a native histogram: one of h and fh is not nil.
func (s *Series) AddHistogram(t int64, h *histogram.Histogram, fh *histogram.FloatHistogram) {
	s.AddHistogramSample(model.HistogramSample{T: t, H: h, FH: fh})
}

// AddHistogramSample adds a native histogram that may have a start timestamp.
func (s *Series) AddHistogramSample(h model.HistogramSample) { s.batch.Hist = append(s.batch.Hist, h) }

// AddExemplar adds an exemplar.
func (s *Series) AddExemplar(e model.Exemplar) { s.batch.Exemplars = append(s.batch.Exemplars, e) }

// AddChunk adds what a chunk has from minT to maxT, both included, but for what was deleted. it is
// used again.
func (s *Series) AddChunk(c chunkenc.Chunk, it chunkenc.Iterator, minT, maxT int64, deleted tombstones.Intervals) (chunkenc.Iterator, error) {
	it = c.Iterator(it)
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		t := it.AtT()
		if t < minT || t > maxT || Deleted(deleted, t) {
			continue
		}
		switch kind {
		case chunkenc.ValFloat:
			_, v := it.At()
			s.AddWithStart(it.AtST(), t, v)
		case chunkenc.ValHistogram:
			_, h := it.AtHistogram(nil)
			s.AddHistogramSample(model.HistogramSample{T: t, ST: it.AtST(), H: h})
		case chunkenc.ValFloatHistogram:
			_, h := it.AtFloatHistogram(nil)
			s.AddHistogramSample(model.HistogramSample{T: t, ST: it.AtST(), FH: h})
		}
	}
	return it, it.Err()
}

// Deleted reports whether one of the intervals has the time.
func Deleted(intervals tombstones.Intervals, t int64) bool {
	for _, in := range intervals {
		if in.InBounds(t) {
			return true
		}
	}
	return false
}

// Emit emits what was collected, if anything was, and begins anew.
func (s *Series) Emit(emit func(*model.Batch) error) error {
	b := &s.batch
	defer b.Reset()
	if len(b.T)+len(b.Hist)+len(b.Exemplars) == 0 {
		return nil
	}
	b.Series = append(b.Series, model.BatchSeries{Key: s.Key, To: len(b.T), HTo: len(b.Hist), ETo: len(b.Exemplars)})
	return emit(b)
}
