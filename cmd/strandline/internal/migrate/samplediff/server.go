package samplediff

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// Source reads the samples of a server.
type Source interface {
	// Read emits the samples of a part. Keys must be canonical. Samples may be in any order, and may be repeated.
	// A batch is valid until emit returns.
	Read(ctx context.Context, p Part, emit func(*model.Batch) error) error
	// LabelNames returns the label names in a part. It may omit any of them.
	LabelNames(ctx context.Context, p Part) ([]string, error)
	// LabelValues returns the values of a label in a part. complete is false if the server cannot list all of them.
	LabelValues(ctx context.Context, p Part, name string) (values []string, complete bool, err error)
}

// Fidelity describes how the samples that a server returns differ from those that were written to it.
type Fidelity uint8

const (
	// Exact servers return every sample unchanged.
	Exact Fidelity = iota
	// VictoriaMetrics rounds values to about 12 significant digits, drops NaN values other than stale markers, and
	// converts a native histogram to the series NAME_count, NAME_sum and NAME_bucket.
	VictoriaMetrics
	// QueryAPI is a server that is read with PromQL. It returns no stale markers, and only the count and the sum of
	// a native histogram are compared.
	QueryAPI
)

// omits reports whether a server with this fidelity never returns a sample.
func (f Fidelity) omits(s sample) bool {
	if s.isStale() {
		return f == QueryAPI
	}
	return f == VictoriaMetrics && s.histogram == nil && math.IsNaN(s.v)
}

// Server is one side of a comparison or a copy.
type Server struct {
	Source   Source
	Fidelity Fidelity
	// HasTemporality is set for Strandline, whose samples record whether they are deltas.
	HasTemporality bool
	// IgnoreLabels are removed from the series before they are paired. An empty value matches every value.
	IgnoreLabels map[string]string
	// normalizeBounds pairs series whose labels le or quantile differ only in format, such as "1" and "1.0".
	normalizeBounds bool
	// optionalLabels are removed from a series only if it has no counterpart with them.
	optionalLabels []string
}

// receiving returns a copy of a destination in which the ignored labels that occur in the source are optional.
func (s *Server) receiving(source *window) *Server {
	receiver := *s
	receiver.IgnoreLabels = maps.Clone(s.IgnoreLabels)
	for name := range s.IgnoreLabels {
		if source.hasLabel(name) {
			delete(receiver.IgnoreLabels, name)
			receiver.optionalLabels = append(receiver.optionalLabels, name)
		}
	}
	slices.Sort(receiver.optionalLabels)
	return &receiver
}

// closestWanted returns the longest wanted key that results from removing any of the optional labels, or "".
func closestWanted(key string, optional []string, wanted map[string]bool) (closest string) {
	if wanted[key] {
		return key
	}
	for i, name := range optional {
		if other := closestWanted(withoutLabel(key, name), optional[i+1:], wanted); len(other) > len(closest) {
			closest = other
		}
	}
	return closest
}

// appendIdentity appends the key by which a series is paired.
func (s *Server) appendIdentity(dst, key []byte) []byte {
	if len(s.IgnoreLabels) == 0 && !s.normalizeBounds {
		return append(dst, key...)
	}
	for len(key) > 0 {
		name, labelValue, rest, ok := model.NextKeyLabel(key)
		if !ok {
			break
		}
		ignored, found := s.IgnoreLabels[string(name)]
		switch {
		case found && (ignored == "" || ignored == string(labelValue)):
		case s.normalizeBounds && (string(name) == commonmodel.BucketLabel || string(name) == commonmodel.QuantileLabel):
			dst = model.AppendKeyLabel(dst, string(name), normalizeBound(string(labelValue)))
		default:
			dst = append(dst, key[:len(key)-len(rest)]...)
		}
		key = rest
	}
	return dst
}

// normalizeBound returns a value of the label le or quantile as scraping stores it.
func normalizeBound(text string) string {
	number, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return text
	}
	return labels.FormatOpenMetricsFloat(number)
}

// sample is a float or a native histogram. A stale marker is always a float.
type sample struct {
	t, st     int64
	v         float64                // for a histogram, its count
	histogram *model.HistogramSample // nil for a float
	estimate  bool                   // it replaces a sample that downsampling has dropped
}

func (s sample) isStale() bool { return value.IsStaleNaN(s.v) }

// histogramSample copies a histogram.
func histogramSample(h model.HistogramSample) sample {
	s := sample{t: h.T, st: h.ST, histogram: &h}
	var sum float64
	if h.H != nil {
		h.H = h.H.Copy()
		s.v = float64(h.H.Count)
		sum = h.H.Sum
	} else {
		h.FH = h.FH.Copy()
		s.v = h.FH.Count
		sum = h.FH.Sum
	}
	if value.IsStaleNaN(sum) {
		return sample{t: h.T, v: sum}
	}
	return s
}
