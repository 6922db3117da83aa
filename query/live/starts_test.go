package live_test

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// TestIncrementalStarts compares steps with instant queries for counters that have one event per process, so that only their
// start timestamps show it. The steps must be computed without the query engine.
func TestIncrementalStarts(t *testing.T) {
	r := newRig(t, live.Options{Delay: -1})
	var clients []*client
	for _, expr := range []string{`increase(errors_total[4s])`, `histogram_count(sum(increase(h[4s])))`} {
		clients = append(clients, r.subscribe(live.Request{Query: expr}))
	}

	key := func(name string) []byte { return model.AppendKey(nil, labels.FromStrings("__name__", name)) }
	h := &histogram.Histogram{Count: 1, PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{1}}
	now, started := start.UnixMilli(), int64(0)
	queries, _ := r.q.Evaluated()
	for i := range 45 {
		now += 1000
		if i%15 == 0 {
			started = temporality.Record(temporality.Cumulative, now, now-500)
		}
		r.append(&model.Batch{
			Series: []model.BatchSeries{{Key: key("errors_total"), To: 1}, {Key: key("h"), HTo: 1}},
			T:      []int64{now}, ST: []int64{started}, V: []float64{1},
			Hist: []model.HistogramSample{{T: now, ST: started, H: h}},
		})
		r.clock.Advance(time.Second)

		for _, c := range clients {
			c.until(now)
			c.check(now)
			queries++
			if got := c.steps[now].Values; len(got) != 1 || (got[0].V > 0) != (i%15 < 4) {
				t.Fatalf("the increase %d seconds after a start is %v", i%15, got)
			}
		}
	}
	if columnar, fallback := r.q.Evaluated(); columnar+fallback != queries {
		t.Errorf("%d steps were computed by the query engine", columnar+fallback-queries)
	}
}
