package delegated

import (
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/partial"
)

func exampleValues() []parser.Value {
	ls := labels.FromStrings("a", "b")
	exponential := &histogram.FloatHistogram{
		CounterResetHint: histogram.GaugeType, Schema: -2, ZeroThreshold: 0.5, ZeroCount: 1, Count: -3, Sum: 4,
		PositiveSpans: []histogram.Span{{Offset: -1, Length: 2}}, PositiveBuckets: []float64{1, -7},
		NegativeSpans: []histogram.Span{{Offset: 3, Length: 1}}, NegativeBuckets: []float64{2},
	}
	custom := &histogram.FloatHistogram{Schema: histogram.CustomBucketsSchema, CustomValues: []float64{1, 2}}
	return []parser.Value{
		promql.Scalar{T: -5, V: math.Inf(1)},
		promql.Vector{},
		promql.Vector{{Metric: ls, T: 7, F: 1}, {T: 7, H: exponential}},
		promql.Matrix{},
		promql.Matrix{{Metric: ls, Floats: []promql.FPoint{{T: -1, F: 2}, {T: 9, F: 3}}, Histograms: []promql.HPoint{{T: 1, H: custom}, {T: 2, H: exponential}}}},
	}
}

func TestResultRoundTrip(t *testing.T) {
	notes := []partial.Note{{Info: true, Raw: "a", Full: "a (1:1)"}}
	for _, want := range exampleValues() {
		b, err := AppendResult(nil, want, notes)
		require.NoError(t, err)
		got, gotNotes, err := ParseResult(b)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, notes, gotNotes)
		for n := range b {
			_, _, err := ParseResult(b[:n])
			require.ErrorIs(t, err, ErrMalformed)
		}
	}
}

func FuzzMessages(f *testing.F) {
	for _, v := range exampleValues() {
		b, err := AppendResult(nil, v, nil)
		require.NoError(f, err)
		f.Add(b)
	}
	f.Add((&Request{Settings: 1, Expr: "x", Scope: "y", Start: time.Unix(-2, 3), End: time.Unix(4, 5), Step: 6, Lookback: 7,
		StartTimestamps: true, Allowance: 8, Workers: 9, Known: 10}).Append(nil))
	f.Add((&Response{Declined: "a", Engine: "b", Series: 1, Samples: 2, Metered: 3, Tag: 4, Result: []byte{5}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if req, err := ParseRequest(b); err == nil {
			again, err := ParseRequest(req.Append(nil))
			require.NoError(t, err)
			require.Equal(t, req, again)
		}
		if res, err := ParseResponse(b); err == nil {
			again, err := ParseResponse(res.Append(nil))
			require.NoError(t, err)
			require.Equal(t, res, again)
		}
		if value, notes, err := ParseResult(b); err == nil {
			encoded, err := AppendResult(nil, value, notes)
			require.NoError(t, err)
			_, _, err = ParseResult(encoded)
			require.NoError(t, err)
		}
	})
}
