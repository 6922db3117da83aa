package filedata

import (
	"cmp"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// bufferBytes is the estimated memory at which a buffer is flushed.
	bufferBytes = 32 << 20
	// Estimated memory of the elements of a buffer, including unused capacity.
	floatBytes  = 32
	seriesBytes = 200
)

// sample is a float, or a native histogram if h is set.
type sample struct {
	v float64
	h *histogram.FloatHistogram
}

func (s sample) size() int {
	if s.h != nil {
		return floatBytes + s.h.Size()
	}
	return floatBytes
}

// buffer groups samples by series, and keeps their order within each series.
type buffer struct {
	emit    func(*model.Batch) error // nil while a part is skipped
	observe func(*model.Batch)       // see Options.Observe
	labels  labels.Labels            // added to series that lack them

	index  map[string]int // position in series, by key
	series []bufferedSeries
	size   int
}

type bufferedSeries struct {
	key  string
	t    []int64
	v    []float64
	hist []model.HistogramSample
}

// add adds a sample to the series with the given canonical key.
func (b *buffer) add(key []byte, t int64, x sample) error {
	s := b.find(key)
	if x.h != nil {
		s.hist = append(s.hist, model.HistogramSample{T: t, FH: x.h})
	} else {
		s.t, s.v = append(s.t, t), append(s.v, x.v)
	}
	return b.grow(x.size())
}

// addFloats adds the floats of a batch.
func (b *buffer) addFloats(batch *model.Batch) error {
	for i := range batch.Series {
		x := &batch.Series[i]
		s := b.find(x.Key)
		s.t, s.v = append(s.t, batch.T[x.From:x.To]...), append(s.v, batch.V[x.From:x.To]...)
	}
	return b.grow(floatBytes * len(batch.T))
}

func (b *buffer) find(key []byte) *bufferedSeries {
	i, ok := b.index[string(key)]
	if !ok {
		if b.index == nil {
			b.index = map[string]int{}
		}
		i = len(b.series)
		b.series = append(b.series, bufferedSeries{key: string(key)})
		b.index[b.series[i].key] = i
		b.size += seriesBytes + len(key)
	}
	return &b.series[i]
}

func (b *buffer) grow(bytes int) error {
	if b.size += bytes; b.size < bufferBytes {
		return nil
	}
	return b.flush()
}

// flush emits a batch for each series and empties the buffer.
func (b *buffer) flush() error {
	defer b.reset()
	batch := model.Batch{Series: make([]model.BatchSeries, 1)}
	for i := range b.series {
		s := &b.series[i]
		s.sort() // The server stores sorted samples faster.
		batch.T, batch.V, batch.Hist = s.t, s.v, s.hist
		batch.Series[0] = model.BatchSeries{Key: b.withLabels(s.key), To: len(s.t), HTo: len(s.hist)}
		if b.observe != nil {
			b.observe(&batch)
		}
		if b.emit == nil {
			continue
		}
		if err := b.emit(&batch); err != nil {
			return err
		}
	}
	return nil
}

func (b *buffer) reset() {
	clear(b.index)
	clear(b.series)
	b.series, b.size = b.series[:0], 0
}

func (b *buffer) withLabels(key string) []byte {
	if b.labels.IsEmpty() {
		return model.KeyBytes(key)
	}
	all := labels.NewBuilder(b.labels)
	model.LabelsOf(key).Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	return model.AppendKey(nil, all.Labels())
}

// sort sorts the floats by time, and keeps the order of those with the same time.
func (s *bufferedSeries) sort() {
	if slices.IsSorted(s.t) {
		return
	}
	type point struct {
		t int64
		v float64
	}
	points := make([]point, len(s.t))
	for i := range points {
		points[i] = point{s.t[i], s.v[i]}
	}
	slices.SortStableFunc(points, func(a, b point) int { return cmp.Compare(a.t, b.t) })
	for i, p := range points {
		s.t[i], s.v[i] = p.t, p.v
	}
}
