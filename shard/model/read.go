package model

import (
	"context"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
)

// Reader is the read contract between the storage and its clients. Any goroutine may call any method, concurrently
// with others. A method stops early when ctx ends. To add behaviour to a Reader, use [Wrap] instead of embedding it.
//
// The storage charges the read in ctx (see package budget) for a stream until it is closed, and for
// label names, label values, label counts and exemplars until the read is closed. To release those earlier, call
// the method with a budget.Part.
type Reader interface {
	// SelectStreams returns, for each request, the series that match and may have samples in the range. All streams
	// see a shard at the same instant. The caller must close them; after an error, none is open. See also [SelectAll].
	SelectStreams(ctx context.Context, reqs []*SelectRequest, opts StreamOptions) ([]*Stream, error)
	// Scan calls fn once for each series that SelectStreams would return, and stops at the first error. The calls are
	// sequential and in no particular order, and a series is valid only until fn returns. Each shard may be read from
	// its own snapshot. The request must not set MaxSeries or Limit. Scan needs the least memory, so background and
	// administrative work should use it unless it requires an order or one snapshot of all shards.
	Scan(ctx context.Context, req *SelectRequest, fn func(Series) error) error

	// The next four methods require a request. No caller may modify the result of these or of Metadata, which remains valid.

	// LabelNames returns the sorted label names of the matching series.
	LabelNames(ctx context.Context, req *SelectRequest) ([]string, error)
	// LabelValues returns the sorted values of one label among the matching series.
	LabelValues(ctx context.Context, name string, req *SelectRequest) ([]string, error)
	// CountLabels counts the series that SelectStreams would return for any of the requests, which must not set MaxSeries
	// or Limit. Unless without is empty, series that differ only in that label count as one, which lacks it. Each shard
	// may be read from its own snapshot.
	CountLabels(ctx context.Context, reqs []*SelectRequest, without string) (*LabelCounts, error)
	// Exemplars returns the matching series that have exemplars in the range, sorted by labels.
	Exemplars(ctx context.Context, req *SelectRequest) ([]SeriesExemplars, error)
	// Metadata returns what is known of the metric, or of all metrics when metric is "". See also metaowner.Of.
	Metadata(ctx context.Context, metric string) ([]Metadata, error)

	// Changes returns the changes since a revision that are visible to reads with ctx, so that a cache can determine
	// which of its results are still valid. It is cheap. It returns nil if the changes are unknown, for example because
	// a node is unreachable, and a cache must then neither serve nor store results.
	//
	// A read returns data that is at least as recent as its start. A result is therefore valid for
	// a revision obtained before the read, and remains valid until the data that it read changes.
	Changes(ctx context.Context, req *ChangesRequest) *Changes
	// Placement describes where the series are stored. The result does not change, so a client may retain it.
	// The zero value is correct for any Reader.
	Placement() Placement
}

// SelectAll returns the series of each request in one list that is sorted by labels. It ignores SelectRequest.Limit.
// The caller must close the selections.
func SelectAll(ctx context.Context, r Reader, reqs []*SelectRequest) ([]*Selection, error) {
	streams, err := r.SelectStreams(ctx, reqs, StreamOptions{Whole: true})
	if err != nil {
		return nil, err
	}

	out := make([]*Selection, len(streams))
	for k, s := range streams {
		series, err := s.collect(ctx, reqs[k])
		if err != nil {
			CloseStreams(streams)
			return nil, err
		}
		out[k] = &Selection{Series: series, Release: s.Release}
	}
	return out, nil
}

// Select is SelectAll for one request.
func Select(ctx context.Context, r Reader, req *SelectRequest) (*Selection, error) {
	all, err := SelectAll(ctx, r, []*SelectRequest{req})
	if err != nil {
		return nil, err
	}
	return all[0], nil
}

// CloseAll closes those of the selections that are not nil.
func CloseAll(sels []*Selection) {
	for _, s := range sels {
		if s != nil {
			s.Close()
		}
	}
}

// SelectRequest names series and a time range, both ends inclusive, in milliseconds.
type SelectRequest struct {
	MinT, MaxT int64
	// Matchers must all hold. Empty means every series.
	Matchers []*labels.Matcher
	// MaxSeries is the most series the answer may have; more is a *LimitError. 0: no limit.
	MaxSeries int
	// Limit, if positive, allows Reader.SelectStreams to omit all series after the first Limit, unless
	// StreamOptions.Whole is set. Series that differ only in the label StreamOptions.Together count as one.
	// The result may have more series, with gaps between them, so the caller must use only the first Limit.
	// All other methods ignore it.
	Limit int
	// LabelLimit, if positive, allows Reader.LabelNames and Reader.LabelValues to omit any name or value
	// after the first LabelLimit. The caller must use only that many. All other methods ignore it.
	LabelLimit int
	// Narrowed lists the labels whose matchers the query engine has added to omit series that cannot
	// affect its result. They do not count for Names.
	Narrowed []string
	// Repeated reports that similar requests are likely to recur, and that the caller uses no method of the
	// series after it has closed the selection. The storage may then reuse their memory and their order.
	Repeated bool
	// Merged reports that the caller holds a piece of this stream together with pieces of all other shards. A
	// Reader of only some shards then makes its pieces proportionally smaller.
	Merged bool
}

// Allows fails with TooManySeries if an answer may not have so many series.
func (r *SelectRequest) Allows(series int) error {
	if r.MaxSeries > 0 && series > r.MaxSeries {
		return TooManySeries(r.MaxSeries)
	}
	return nil
}

// Limited reports whether a selection can stop at Limit. To enforce MaxSeries, it must find all series.
func (r *SelectRequest) Limited() bool { return r.Limit > 0 && r.MaxSeries == 0 }

// TooManySeries is the error of an answer that has more than MaxSeries.
func TooManySeries(limit int) error {
	return &LimitError{What: "series", Limit: int64(limit), Flag: "query-max-series"}
}

// Equal reports whether another request asks for the same, with its matchers in the same order.
func (r *SelectRequest) Equal(x *SelectRequest) bool {
	sameLimits := r.MaxSeries == x.MaxSeries && r.Limit == x.Limit && r.LabelLimit == x.LabelLimit
	return r.MinT == x.MinT && r.MaxT == x.MaxT && sameLimits && slices.Equal(r.Narrowed, x.Narrowed) &&
		slices.EqualFunc(r.Matchers, x.Matchers, func(a, b *labels.Matcher) bool {
			return a.Type == b.Type && a.Name == b.Name && a.Value == b.Value
		})
}

// Selection is the answer to a Select: it pins what its series read from.
type Selection struct {
	Series []Series
	// Release, if set, unpins. It is called once, by Close.
	Release func()
}

// Close releases what the selection pins; its series must not be read after. It
// may be called more than once.
func (s *Selection) Close() {
	if s.Release != nil {
		s.Release()
		s.Release = nil
	}
	s.Series = nil
}

// Columns holds samples of one series: floats and histograms, each in order of
// time. No timestamp is in both.
type Columns struct {
	T []int64 // milliseconds
	V []float64
	// ST is empty, or holds a start timestamp (or 0) for each element of T. Decode it with temporality.Start.
	ST   []int64
	Hist []HistogramSample
	// Histograms, if set by the caller, allows ReadWindows to return all samples of a series there
	// instead of in T, V and Hist, provided that each is a histogram or a stale marker.
	Histograms *HistogramColumns
	// N is the number of floats that each entry of T represents, including itself. It is empty if
	// that is always 1. Only ReadWindows sets it.
	N []int32
	// NoStaleMarkers reports that ReadWindows has removed all stale markers.
	NoStaleMarkers bool
	// NoExemplars reports that Read has found that the series has no exemplars in the range. If it is false, that is unknown.
	NoExemplars bool
	// Bytes is the size of the chunks and rollups that were decoded.
	Bytes int64
	// Summarized and RolledUp count the samples that were read from chunk statistics and from
	// rollups, instead of being decoded.
	Summarized, RolledUp int64

	// Context, if set, can cancel the I/O of a read into these columns. Set it for reads that may need
	// the object store; see also AllowOmissions and WithObjectReads.
	Context context.Context
	// Drain, if set, lets the caller process a long series in batches. ReadWindows may call it whenever
	// the columns are complete up to their last timestamp. It may remove entries from the front of T,
	// V, ST and N, and must then add the number of samples that they represent to Drained.
	Drain   func() error
	Drained int64

	// Fill is set by the caller. It selects what a read returns in place of downsampled samples.
	Fill Fill
	// Estimates are the time ranges of the read in which downsampling has dropped samples. ReadWindows
	// may list only the last one, one of a gauge and one that was replaced.
	Estimates []Estimate
}

// Reset empties the columns. It keeps their memory and the fields that the caller sets.
func (c *Columns) Reset() {
	clear(c.Hist)
	if c.Histograms != nil {
		c.Histograms.Clear()
	}

	// This runs for every series of a query, and assigning the whole struct would take ten times as long.
	c.T = c.T[:0]
	c.V = c.V[:0]
	c.ST = c.ST[:0]
	c.N = c.N[:0]
	c.Hist = c.Hist[:0]
	c.Estimates = c.Estimates[:0]
	c.NoStaleMarkers = false
	c.NoExemplars = false
	c.Bytes = 0
	c.Summarized = 0
	c.RolledUp = 0
	c.Drained = 0
}

// Floats returns the number of float samples that the entries of T represent, from an index on.
func (c *Columns) Floats(from int) (n int64) {
	if len(c.N) == 0 {
		return int64(len(c.T) - from)
	}
	for _, represented := range c.N[from:] {
		n += int64(represented)
	}
	return n
}

// LabelCounts has the size of a set of series, and the number of them that have each label.
type LabelCounts struct {
	Series int
	Labels map[string][]ValueCount // by label name, in no order
}

// ValueCount is a label value and the number of series that have it, which is positive.
type ValueCount struct {
	Value  string
	Series int
}

// SeriesExemplars are the exemplars of one series, in order of time.
type SeriesExemplars struct {
	Labels    labels.Labels
	Exemplars []Exemplar
}

// Float returns the sample as a float histogram, converting if needed.
func (h *HistogramSample) Float() *histogram.FloatHistogram {
	if h.FH != nil {
		return h.FH
	}
	return h.H.ToFloat(nil)
}

// Size returns the approximate memory of the sample in bytes.
func (h *HistogramSample) Size() int {
	size := int(unsafe.Sizeof(*h) + unsafe.Sizeof(*h.H))
	if h.FH != nil {
		return size + 8*(len(h.FH.PositiveBuckets)+len(h.FH.NegativeBuckets)+len(h.FH.CustomValues))
	}
	return size + 8*(len(h.H.PositiveBuckets)+len(h.H.NegativeBuckets)+len(h.H.CustomValues))
}
