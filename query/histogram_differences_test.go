package query_test

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/teststorage"

	"github.com/strandline-db/strandline/shard/model"
)

// TestDocumentedHistogramDifferences compares with Prometheus' own storage, for the cases that the
// manual lists under "Differences from Prometheus".
func TestDocumentedHistogramDifferences(t *testing.T) {
	of := func(hint histogram.CounterResetHint, buckets ...float64) *histogram.FloatHistogram {
		h := &histogram.FloatHistogram{CounterResetHint: hint, ZeroThreshold: 0.001, ZeroCount: 4, Count: 4, PositiveBuckets: buckets}
		for _, n := range buckets {
			h.Count, h.PositiveSpans = h.Count+n, []histogram.Span{{Length: uint32(len(buckets))}}
		}
		return h
	}
	const unknown = histogram.UnknownCounterReset
	for _, c := range []struct {
		expr                   string
		first, second          *histogram.FloatHistogram
		strandline, prometheus float64
	}{
		{"resets(h[5m])", of(unknown, 1), of(histogram.CounterReset, 2), 1, 0},
		{"changes(h[5m])", of(unknown, 1), of(unknown, 1, 0), 1, 0},
		{"histogram_fraction(0, 1, h offset 1m)", of(unknown), of(unknown, 1), 0.5, 1},
	} {
		h, ls := newEmptyHistory(t, 1), labels.FromStrings("__name__", "h")
		theirs := teststorage.New(t)
		app, b := theirs.Appender(t.Context()), model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, ls), HTo: 2}}}
		for i, fh := range []*histogram.FloatHistogram{c.first, c.second} {
			at := h.start + int64(i)*minuteMs
			_, err := app.AppendHistogram(0, ls, at, nil, fh.Copy())
			h.must(err)
			b.Hist = append(b.Hist, model.HistogramSample{T: at, FH: fh})
		}
		h.must(app.Commit())
		_, err := h.dbs[0].Append(t.Context(), &b)
		h.must(err)

		e, q := h.queryEngine(h.dbs[0], 0), rangeQuery{expr: c.expr, end: h.start + minuteMs}
		ours, _, _ := h.run(e, q)
		qry, err := h.reference(e).engine.NewInstantQuery(t.Context(), theirs, nil, c.expr, time.UnixMilli(q.end))
		h.must(err)
		v, err := qry.Exec(t.Context()).Vector()
		h.must(err)
		if got := ours[0].Floats[0].F; got != c.strandline || v[0].F != c.prometheus {
			t.Errorf("%s is %v here and %v in Prometheus, want %v and %v", c.expr, got, v[0].F, c.strandline, c.prometheus)
		}
	}
}
