package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
)

// Batch is a set of samples to be written, grouped by series. It stores them in flat columns that
// are reused between requests. Its byte slices may alias the request body, because the engine
// copies everything that it keeps after Append returns.
//
// A series may appear more than once. Later entries count as later writes.
type Batch struct {
	Series []BatchSeries
	// T and V are the timestamps (Unix milliseconds) and values of the float samples of all series.
	T []int64
	V []float64
	// ST is empty, or holds a start timestamp (or 0) for each element of T, which may be a result of temporality.Record.
	ST        []int64
	Hist      []HistogramSample
	Exemplars []Exemplar
	Metadata  []Metadata
	// Refs optionally has a reference for each element of Series. Append updates them.
	Refs []*SeriesRef

	keys []byte // the memory of the latest keys that Add has encoded
}

// Add adds one sample. The samples of a series need not be added consecutively. t is truncated to milliseconds,
// and a later sample of a series replaces an earlier one with the same timestamp.
func (b *Batch) Add(ls labels.Labels, t time.Time, v float64) {
	n := len(b.T)
	b.T = append(b.T, t.UnixMilli())
	b.V = append(b.V, v)
	if len(b.ST) > 0 {
		b.ST = append(b.ST, 0)
	}
	b.Series = append(b.Series, BatchSeries{Key: b.addKey(ls), From: n, To: n + 1})
}

// addKey encodes a key without an allocation of its own.
func (b *Batch) addKey(ls labels.Labels) []byte {
	const typicalKeyBytes = 256
	if cap(b.keys)-len(b.keys) < typicalKeyBytes { // earlier keys stay where they are, so nothing is copied
		b.keys = make([]byte, 0, max(typicalKeyBytes, 2*cap(b.keys)))
	}
	from := len(b.keys)
	b.keys = AppendKey(b.keys, ls)
	return slices.Clip(b.keys[from:])
}

// StartAt returns the start timestamp of the float sample at position k, or 0 if it has none.
func (b *Batch) StartAt(k int) int64 {
	if len(b.ST) == 0 {
		return 0
	}
	return b.ST[k]
}

// BatchSeries is one series of a Batch: its key and its half-open ranges in the columns.
type BatchSeries struct {
	Key        []byte // labels encoded as in remote write 1.0; need not be canonical
	From, To   int    // in T, V and ST
	HFrom, HTo int    // in Hist
	EFrom, ETo int    // in Exemplars
}

// HistogramSample is a native histogram; exactly one of H and FH is set. A stale
// marker is a histogram whose Sum is the stale NaN.
type HistogramSample struct {
	T, ST int64 // milliseconds; ST is 0 when not given, and is decoded with temporality.Start
	H     *histogram.Histogram
	FH    *histogram.FloatHistogram
}

// Exemplar is an example observation that contributed to a series, usually with a trace ID.
type Exemplar struct {
	T     int64 // milliseconds
	Value float64
	// Labels is the exemplar's label set as a key (see AppendKeyLabel); may be
	// empty. Names need not be sorted by the sender.
	Labels []byte
}

// Metadata describes a metric family.
type Metadata struct {
	Metric string // the family's name
	Type   string // counter, gauge, histogram, gaugehistogram, summary, info, stateset, unknown
	Help   string
	Unit   string
}

// Reset empties the batch and keeps its buffers, including that of the keys from Add. It clears all pointers, so that a
// pooled batch does not keep a request's memory alive.
func (b *Batch) Reset() {
	clear(b.Series)
	clear(b.Hist)
	clear(b.Exemplars)
	clear(b.Metadata)
	clear(b.Refs)
	b.Refs = b.Refs[:0]
	b.keys = b.keys[:0]
	b.Series = b.Series[:0]
	b.T = b.T[:0]
	b.V = b.V[:0]
	b.ST = b.ST[:0]
	b.Hist = b.Hist[:0]
	b.Exemplars = b.Exemplars[:0]
	b.Metadata = b.Metadata[:0]
}

// AppendResult is the outcome of appending a batch. Everything counted as written is durable.
type AppendResult struct {
	Samples, Histograms, Exemplars int // written, duplicates included
	// Rejected lists, once each and in order, the series entries that had samples rejected. The
	// rest of the batch is stored. Exemplars may be dropped without being listed.
	Rejected []Rejection
	// Undescribed lists the metadata that was not stored.
	Undescribed []MetadataRejection
	// Irregular has the canonical keys of series whose samples were stored, but do not continue the previous ones: a
	// counter has decreased, a start timestamp has changed, or a sample is out of order. It is a hint that may be
	// incomplete. The keys are valid as long as the batch.
	Irregular [][]byte
	// Applied is the position of the batch in the shards' logs. A reader that has reached it sees
	// the batch.
	Applied Applied
}

// Applied holds the index of the last applied log entry of each shard.
type Applied []ShardIndex

// ShardIndex is an index of one shard's log.
type ShardIndex struct {
	Shard int
	Index uint64
}

// Append appends the text form, a comma-separated list of "shard:index" pairs.
func (a Applied) Append(dst []byte) []byte {
	for i, x := range a {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(dst, int64(x.Shard), 10)
		dst = strconv.AppendUint(append(dst, ':'), x.Index, 10)
	}
	return dst
}

// ParseApplied is the inverse of Append.
func ParseApplied(s string) (a Applied, err error) {
	for part := range strings.SplitSeq(s, ",") {
		shard, index, ok := strings.Cut(part, ":")
		k, kerr := strconv.ParseUint(shard, 10, 16)
		i, ierr := strconv.ParseUint(index, 10, 64)
		if !ok || kerr != nil || ierr != nil || len(a) > 1024 {
			return nil, fmt.Errorf("%q is not a comma-separated list of shard:index pairs", s)
		}
		a = append(a, ShardIndex{int(k), i})
	}
	return a, nil
}

// Rejection is the reason why samples of Batch.Series[Series] were not written.
type Rejection struct {
	Series int
	Err    error // wraps ErrBadLabels, ErrBadSample, ErrTooOld, ErrTooNew or ErrSeriesLimit
}

// MetadataRejection is the reason why Batch.Metadata[Metadata] was not stored.
type MetadataRejection struct {
	Metadata int
	Err      error // wraps ErrBadMetadata
}

// Err returns an error that describes the rejected parts of the batch, or nil if there are none.
// Use errors.Is to test for the reason of any rejection.
func (r AppendResult) Err() error {
	if len(r.Rejected)+len(r.Undescribed) == 0 {
		return nil
	}
	return &refusedError{r.Rejected, r.Undescribed}
}

// refusedError is what an AppendResult tells as an error.
type refusedError struct {
	series   []Rejection
	metadata []MetadataRejection
}

func (e *refusedError) Error() string {
	var parts []string
	if len(e.series) > 0 {
		x := e.series[0]
		parts = append(parts, fmt.Sprintf("samples of %d series (first error: Series[%d]: %v)", len(e.series), x.Series, x.Err))
	}
	if len(e.metadata) > 0 {
		x := e.metadata[0]
		parts = append(parts, fmt.Sprintf("metadata of %d metrics (first error: Metadata[%d]: %v)", len(e.metadata), x.Metadata, x.Err))
	}
	return "rejected from the batch: " + strings.Join(parts, "; ")
}

// Unwrap returns the reasons.
func (e *refusedError) Unwrap() []error {
	all := make([]error, 0, len(e.series)+len(e.metadata))
	for _, x := range e.series {
		all = append(all, x.Err)
	}
	for _, x := range e.metadata {
		all = append(all, x.Err)
	}
	return all
}

// CheckSeries returns an error that wraps ErrBadSample if Series[i] has a range outside the columns
// or an invalid histogram.
func (b *Batch) CheckSeries(i int) error {
	s := &b.Series[i]
	within := func(from, to, n int) bool { return 0 <= from && from <= to && to <= n }
	floats := min(len(b.T), len(b.V))
	if len(b.ST) > 0 {
		floats = min(floats, len(b.ST))
	}
	switch {
	case !within(s.From, s.To, floats):
		return fmt.Errorf("%w: sample range [%d:%d] is out of bounds for columns of length %d", ErrBadSample, s.From, s.To, floats)
	case !within(s.HFrom, s.HTo, len(b.Hist)):
		return fmt.Errorf("%w: histogram range [%d:%d] is out of bounds for length %d", ErrBadSample, s.HFrom, s.HTo, len(b.Hist))
	case !within(s.EFrom, s.ETo, len(b.Exemplars)):
		return fmt.Errorf("%w: exemplar range [%d:%d] is out of bounds for length %d", ErrBadSample, s.EFrom, s.ETo, len(b.Exemplars))
	}
	for k := s.HFrom; k < s.HTo; k++ {
		if !b.Hist[k].whole() {
			return fmt.Errorf("%w: Hist[%d] must contain exactly one histogram, with as many buckets as its spans specify", ErrBadSample, k)
		}
	}
	return nil
}

// whole tells whether there is a histogram, of which every bucket has its place.
func (h *HistogramSample) whole() bool {
	switch {
	case h.H != nil && h.FH == nil:
		return spanned(h.H.PositiveSpans) == len(h.H.PositiveBuckets) && spanned(h.H.NegativeSpans) == len(h.H.NegativeBuckets)
	case h.FH != nil && h.H == nil:
		return spanned(h.FH.PositiveSpans) == len(h.FH.PositiveBuckets) && spanned(h.FH.NegativeSpans) == len(h.FH.NegativeBuckets)
	}
	return false
}

func spanned(spans []histogram.Span) (buckets int) {
	for _, s := range spans {
		buckets += int(s.Length)
	}
	return buckets
}
