package promstorage

import (
	"cmp"
	"math"
	"sort"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// series implements storage.Series.
type series struct {
	model.Series
	selection *selection
	use       use
	cost      *footprint.Selector
	deltas    *deltaState // of its selector
}

// use describes what the samples of a selector are read for. The zero value reads only real samples.
type use struct {
	function string // as in package downsampled
	recorder *downsampled.Recorder
	width    int64 // of a range selector, in milliseconds
}

// useOf returns the use of a selector. Only the evaluation of a query reads estimates: remote read
// passes hints too, but must return real samples.
func useOf(r *downsampled.Recorder, hints *storage.SelectHints) use {
	switch {
	case r == nil || hints == nil:
		return use{}
	case hints.Range == 0:
		return use{downsampled.Instant, r, 0}
	default:
		return use{hints.Func, r, hints.Range}
	}
}

// Iterator implements storage.Series. It reuses the given iterator if that belongs to the same querier.
func (s *series) Iterator(it chunkenc.Iterator) chunkenc.Iterator {
	own, ok := it.(*iterator)
	if !ok || own.q != s.selection.q {
		own = s.selection.q.newIterator()
	}
	own.start(s)
	s.deltas.current = own
	return own
}

// iterator walks the columns of one series: floats and histograms merged by time.
// Samples before the current one are those with an index below fi and hi.
type iterator struct {
	q    *Querier
	src  *series
	cols *model.Columns
	read bool
	held int64 // samples counted against the querier's limit
	err  error

	memory budget.Meter // for cols

	scratch [2]*histogram.FloatHistogram // of setHints

	position
}

// position is the current sample of an iterator.
type position struct {
	fi, hi int // next float, next histogram
	cur    chunkenc.ValueType
	t      int64
}

var _ chunkenc.Iterator = (*iterator)(nil)

func (it *iterator) start(src *series) {
	it.src = src
	it.read = false
	it.err = nil
	it.position = position{cur: chunkenc.ValNone, t: math.MinInt64}
}

// load decodes the series on first use.
func (it *iterator) load() bool {
	if it.read {
		return it.err == nil
	}
	it.read = true
	it.q.release(it.held)
	it.held = 0
	it.cols.Reset()
	it.cols.Fill = downsampled.Fill(it.src.use.function)
	it.cols.Context = it.src.selection.ctx
	it.err = it.src.Read(it.cols)
	if it.err == nil {
		it.err = it.convertToIncrements()
	}
	if it.err == nil {
		it.src.use.recorder.Read(it.src.use.function, downsampled.Estimates(it.cols))
		it.held = int64(len(it.cols.T) + len(it.cols.Hist))
		if it.memory.Read == nil {
			it.memory.Read = budget.Of(it.src.selection.ctx)
		}
		it.err = cmp.Or(it.q.hold(it.held), it.memory.GrowTo(footprint.Columns(it.cols)), it.src.cost.Charge(it.src.Series, it.cols))
	}
	if it.err == nil {
		it.err = it.setHints()
	}
	return it.err == nil
}

// Floats returns all samples at once, without moving the iterator. They are valid until the iterator is reused.
// ok is false if the series has native histograms or cannot be read.
func (it *iterator) Floats() (timestamps []int64, values []float64, ok bool) {
	if !it.load() || len(it.cols.Hist) > 0 {
		return nil, nil, false
	}
	return it.cols.T, it.cols.V, true
}

// Next implements chunkenc.Iterator.
func (it *iterator) Next() chunkenc.ValueType {
	if !it.load() {
		it.cur = chunkenc.ValNone
		return it.cur
	}
	c := it.cols
	switch {
	case it.fi < len(c.T) && (it.hi >= len(c.Hist) || c.T[it.fi] <= c.Hist[it.hi].T):
		it.t, it.cur = c.T[it.fi], chunkenc.ValFloat
		it.fi++
	case it.hi < len(c.Hist):
		it.t, it.cur = c.Hist[it.hi].T, chunkenc.ValFloatHistogram
		if c.Hist[it.hi].H != nil {
			it.cur = chunkenc.ValHistogram
		}
		it.hi++
	default:
		it.cur = chunkenc.ValNone
	}
	return it.cur
}

// Seek implements chunkenc.Iterator with a binary search of the remaining samples.
func (it *iterator) Seek(t int64) chunkenc.ValueType {
	if it.cur != chunkenc.ValNone && it.t >= t {
		return it.cur
	}
	if it.load() {
		fs, hs := it.cols.T[it.fi:], it.cols.Hist[it.hi:]
		it.fi += sort.Search(len(fs), func(i int) bool { return fs[i] >= t })
		it.hi += sort.Search(len(hs), func(i int) bool { return hs[i].T >= t })
	}
	return it.Next()
}

// At implements chunkenc.Iterator.
func (it *iterator) At() (int64, float64) {
	return it.t, it.cols.V[it.fi-1]
}

// AtHistogram implements chunkenc.Iterator. The result is a copy.
func (it *iterator) AtHistogram(h *histogram.Histogram) (int64, *histogram.Histogram) {
	src := it.cols.Hist[it.hi-1].H
	if h == nil {
		return it.t, src.Copy()
	}
	src.CopyTo(h)
	return it.t, h
}

// AtFloatHistogram implements chunkenc.Iterator. The result is a copy.
func (it *iterator) AtFloatHistogram(fh *histogram.FloatHistogram) (int64, *histogram.FloatHistogram) {
	src := &it.cols.Hist[it.hi-1]
	if src.H != nil {
		return it.t, src.H.ToFloat(fh)
	}
	if fh == nil {
		return it.t, src.FH.Copy()
	}
	src.FH.CopyTo(fh)
	return it.t, fh
}

// AtT implements chunkenc.Iterator.
func (it *iterator) AtT() int64 { return it.t }

// AtST implements chunkenc.Iterator.
func (it *iterator) AtST() int64 {
	if it.cur != chunkenc.ValFloat {
		return temporality.Start(it.cols.Hist[it.hi-1].ST)
	}
	if len(it.cols.ST) == 0 {
		return 0
	}
	return temporality.Start(it.cols.ST[it.fi-1])
}

// Err implements chunkenc.Iterator.
func (it *iterator) Err() error { return it.err }
