package exec

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/shard/model"
)

// growing is a reader of series with one histogram per second. Their layouts differ, and grow to 40
// buckets.
type growing struct {
	model.Reader
	series, samples int
	fields          model.HistogramFields // of the last read
	onRead          func()
}

func (*growing) Metadata(context.Context, string) ([]model.Metadata, error) { return nil, nil }

type growingSeries struct {
	model.Series // for the labels
	*growing
	i int
}

func (g *growing) SelectStreams(_ context.Context, reqs []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	var all []*model.Selection
	for _, req := range reqs {
		sel := &model.Selection{}
		for i := 0; i < g.series && req.MaxT >= 0; i++ {
			ls := labels.FromStrings("__name__", "h", "i", string(rune('A'+i)))
			sel.Series = append(sel.Series, growingSeries{model.NewSeries(ls, nil), g, i})
		}
		all = append(all, sel)
	}
	return model.Streams(all, nil)
}

func (growingSeries) Read(*model.Columns) error { return errors.ErrUnsupported }

func (s growingSeries) ReadWindows(dst *model.Columns, _ *model.Windows) error {
	if s.fields = dst.Histograms.Fields; s.onRead != nil {
		s.onRead()
	}
	h := histogram.FloatHistogram{CounterResetHint: histogram.NotCounterReset, Schema: 3, PositiveSpans: []histogram.Span{{Offset: int32(s.i % 4)}}}
	buckets := make([]float64, 40)
	for t := range s.samples {
		h.PositiveBuckets = buckets[:min(t+1, len(buckets))]
		h.PositiveSpans[0].Length = uint32(len(h.PositiveBuckets))
		h.PositiveBuckets[t%len(buckets)]++
		h.Count++
		dst.Histograms.Append(int64(t)*1000, &h, false)
	}
	return nil
}

// query returns a query with one step per sample.
func (g *growing) query(t *testing.T, text string) *Query {
	t.Helper()
	stmt := &parser.EvalStmt{Start: time.Unix(0, 0), End: time.Unix(int64(g.samples-1), 0), Interval: time.Second, LookbackDelta: time.Minute}
	expr, err := parser.NewParser(parser.Options{}).ParseExpr(text)
	if err == nil {
		stmt.Expr, err = promql.PreprocessExpr(expr, stmt.Start, stmt.End, stmt.Interval)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &Query{Stmt: stmt, Reader: g, Workers: 1, Memory: &Memory{}}
}

func TestHistogramsCountTowardsSampleLimit(t *testing.T) {
	g := &growing{series: 2, samples: 1000} // as floats, far below the limit
	for _, text := range []string{`h`, `h @ 500`, `sum(h)`, `count(rate(h[1m]))`, `histogram_quantile(0.5, h + h)`, `count(sum_over_time(h[1m:10s]))`} {
		q := g.query(t, text)
		res, err := Run(t.Context(), q)
		if err != nil || res.Stats.PeakSamples < 50_000 {
			t.Fatalf("%s: %v, %+v", text, err, res.Stats)
		}
		q.MaxSamples = int64(res.Stats.PeakSamples) - 1
		if _, err := Run(t.Context(), q); !errors.Is(err, promql.ErrTooManySamples("query execution")) {
			t.Errorf("%s: error %v with a limit below the peak", text, err)
		}
	}
}

func TestCancellationWithinHistogramSeries(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	g := &growing{series: 1, samples: 2000, onRead: cancel}
	res, err := Run(ctx, g.query(t, `avg_over_time(h[1h])`))
	if _, canceled := errors.AsType[promql.ErrQueryCanceled](err); !canceled || res.Stats.PeakSamples > meterBatch {
		t.Errorf("error %v after computing %d samples", err, res.Stats.PeakSamples)
	}
}

func TestHistogramFieldsThatAreRead(t *testing.T) {
	g := &growing{series: 1, samples: 3}
	for text, want := range map[string]model.HistogramFields{
		`sum(histogram_count(rate(h[1m])))`: model.HistogramCount, `histogram_count(sum(rate(h[1m])))`: model.HistogramCount,
		`histogram_sum(rate(h[1m]))`: model.HistogramCountAndSum, `histogram_count(avg(h))`: model.HistogramCountAndSum,
		`histogram_quantile(0.5, h)`: model.AllHistogramFields,
	} {
		if _, err := Run(t.Context(), g.query(t, text)); err != nil || g.fields != want {
			t.Errorf("%s: fields %d, want %d (%v)", text, g.fields, want, err)
		}
	}
}

//tier:long
func TestHistogramAllocationsPerSeries(t *testing.T) {
	const samples, few, many = 1000, 40, 60
	for _, text := range []string{`sum(rate(h[1m]))`, `avg(irate(h[1m]))`, `sum(histogram_count(rate(h[1m])))`, `count(delta(h[1m]) * 2)`} {
		allocs := func(series int) float64 {
			q := (&growing{series: series, samples: samples}).query(t, text)
			q.Memory = nil // a sync.Pool may drop what it holds
			return testing.AllocsPerRun(1, func() {
				if res, err := Run(t.Context(), q); err != nil || len(res.Value.(promql.Matrix)) != 1 {
					t.Fatal(err)
				}
			})
		}
		if perSeries := (allocs(many) - allocs(few)) / (many - few); perSeries > samples/10 {
			t.Errorf("%s: %.0f allocations per series of %d samples and steps", text, perSeries, samples)
		}
	}
}
