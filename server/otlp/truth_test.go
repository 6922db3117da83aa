package otlp

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The senders of these tests export once per minute, and minute 0 is truthEpoch, in seconds.
const (
	truthEpoch   = 1_700_000_040
	truthMinutes = 150
	noStart      = math.MinInt32
)

// exported is a data point. Its times are minutes.
type exported struct {
	start, end, value int
	cumulative        bool
}

// sender is a way to export events.
type sender struct {
	name      string
	skipsIdle bool
	// start returns the start of the delta of a minute, given the end of the previous one.
	start func(minute, previous int) int
	// coversIdle is set if a delta can include idle minutes, so that a range cannot tell when its events happened.
	coversIdle bool
}

func deltaSenders() []sender {
	interval := func(minute, _ int) int { return minute - 1 }
	none := func(int, int) int { return noStart }
	return []sender{
		{name: "steady", start: interval},
		{name: "sparse", skipsIdle: true, start: interval},
		{name: "chained", skipsIdle: true, coversIdle: true, start: func(_, previous int) int { return previous }},
		{name: "restarting", skipsIdle: true, coversIdle: true, start: func(minute, previous int) int { return max(previous, (minute-1)/20*20) }},
		{name: "steady without starts", start: none},
		{name: "sparse without starts", skipsIdle: true, coversIdle: true, start: none},
		{name: "constant start", start: func(int, int) int { return -1000 }},
	}
}

// drawEvents returns the number of events in the minute that ends at each index. There are idle periods and outages.
func drawEvents(r *rand.Rand) []int {
	events := []int{0}
	for len(events) <= truthMinutes {
		limit := []int{1, 1, 2, 10, 1000}[r.IntN(5)]
		for range 1 + r.IntN(25) {
			events = append(events, r.IntN(limit))
		}
	}
	return events[:truthMinutes+1]
}

func (s *sender) points(events []int) (points []exported) {
	previous := -24 * 60
	for minute := 1; minute < len(events); minute++ {
		if events[minute] > 0 || !s.skipsIdle {
			points = append(points, exported{start: s.start(minute, previous), end: minute, value: events[minute]})
			previous = minute
		}
	}
	return points
}

// cumulativePoints returns the totals of a counter. It restarts with a probability, or else advances its start if advances is set.
func cumulativePoints(r *rand.Rand, events []int, restarts float64, advances bool) (points []exported) {
	start, total := -1000, 99_000
	for minute := 1; minute < len(events); minute++ {
		if r.Float64() < restarts {
			start, total = minute-1, 0
		} else if advances {
			start = minute - 1
		}
		total += events[minute]
		points = append(points, exported{start: start, end: minute, value: total, cumulative: true})
	}
	return points
}

// truthStore is an engine that receives OTLP.
type truthStore struct {
	t       *testing.T
	db      *engine.DB
	handler *Handler
	engines []*query.Engine // the second one always falls back to the Prometheus engine
}

func newTruthStore(t *testing.T) *truthStore {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Shards: 2, Retention: -1, MinFreeBytes: -1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	in, err := ingest.New(db, nil)
	require.NoError(t, err)
	s := &truthStore{t: t, db: db, handler: New(in, nil)}
	for _, o := range []*query.Options{{CacheBytes: 1 << 20}, {DelayedNameRemoval: true}} {
		e, err := query.New(db, o)
		require.NoError(t, err)
		s.engines = append(s.engines, e)
	}
	return s
}

// send exports points as the sum x_total, the classic histogram h and the native histogram e, in requests of a size.
func (s *truthStore) send(name string, points []exported, perRequest int) {
	for len(points) > 0 {
		var metrics []string
		n := min(perRequest, len(points))
		for _, p := range points[:n] {
			metrics = append(metrics, p.metrics(name)...)
		}
		rejected, message := s.handler.export(s.t, request(metrics...))
		require.Zero(s.t, rejected, message)
		points = points[n:]
	}
}

func (p exported) metrics(sender string) []string {
	nanoseconds := func(minute int) int64 { return (truthEpoch + 60*int64(minute)) * 1e9 }
	common := fmt.Sprintf(`"attributes":[{"key":"sender","value":{"stringValue":%q}}],"timeUnixNano":"%d"`, sender, nanoseconds(p.end))
	if p.start != noStart {
		common += fmt.Sprintf(`,"startTimeUnixNano":"%d"`, nanoseconds(p.start))
	}
	kind := temporalityDelta
	if p.cumulative {
		kind = temporalityCumulative
	}
	var metrics []string
	for _, format := range []string{
		`{"name":"x","sum":{"isMonotonic":true,"aggregationTemporality":%d,"dataPoints":[{%s,"asInt":"%d"}]}}`,
		`{"name":"h","histogram":{"aggregationTemporality":%d,"dataPoints":[{%s,"count":"%d","bucketCounts":["%[3]d"]}]}}`,
		`{"name":"e","exponentialHistogram":{"aggregationTemporality":%d,"dataPoints":[{%s,"count":"%d","sum":%[3]d,"positive":{"bucketCounts":["%[3]d"]}}]}}`,
	} {
		metrics = append(metrics, fmt.Sprintf(format, kind, common, p.value))
	}
	return metrics
}

// increases are the results of increase by the end of the range, in seconds since truthEpoch, with the warnings of the query.
type increases struct {
	values   map[int]float64
	warnings string
}

// increase evaluates ranges of a width in seconds every 20 seconds, and checks that all metrics and engines agree.
func (s *truthStore) increase(name string, width int) increases {
	s.t.Helper()
	var first increases
	for _, format := range []string{"increase(x_total%s)", "increase(h_bucket%s)", "histogram_count(increase(e%s))"} {
		for _, e := range s.engines {
			expr := fmt.Sprintf(format, fmt.Sprintf(`{sender=%q}[%ds]`, name, width))
			got := s.evaluate(e, expr)
			if first.values == nil {
				first = got
			}
			require.InDeltaMapValues(s.t, first.values, got.values, 1e-6, expr)
		}
	}
	return first
}

func (s *truthStore) evaluate(e *query.Engine, expr string) increases {
	s.t.Helper()
	res, err := e.Range(s.t.Context(), expr, time.Unix(truthEpoch, 0), time.Unix(truthEpoch+60*truthMinutes, 0), 20*time.Second, query.QueryOptions{})
	require.NoError(s.t, err, expr)
	defer res.Close()
	warnings, _ := res.EstimateNotes()
	got := increases{values: map[int]float64{}, warnings: strings.Join(warnings, "\n")}
	for _, series := range res.Value.(promql.Matrix) {
		for _, p := range series.Floats {
			got.values[int(p.T/1000-truthEpoch)] = p.F
		}
	}
	return got
}

// copied returns a store with the samples of s, after an export and an import without metadata.
func (s *truthStore) copied() *truthStore {
	sel, err := model.Select(s.t.Context(), s.db, &model.SelectRequest{MinT: 0, MaxT: math.MaxInt64 / 2})
	require.NoError(s.t, err)
	defer sel.Close()
	var lines bytes.Buffer
	for _, series := range sel.Series {
		var c model.Columns
		require.NoError(s.t, series.Read(&c))
		require.NoError(s.t, ingest.WriteJSONLines(&lines, series.Labels(), &c))
	}
	other := newTruthStore(s.t)
	require.NoError(s.t, ingest.ParseJSONLines(&lines, func(b *model.Batch) error {
		_, err := other.db.Append(s.t.Context(), b)
		return err
	}))
	return other
}

// truth returns the events of the minutes that end in a range, and those of the first such minute that has any.
func truth(events []int, end, width int) (all, first float64) {
	for minute := max(0, (end-width)/60+1); minute <= end/60; minute++ {
		if all == 0 {
			first = float64(events[minute])
		}
		all += float64(events[minute])
	}
	return all, first
}

// TestIncreaseOfDeltasMatchesEvents draws events, and exports them as real senders do.
//
//tier:long
func TestIncreaseOfDeltasMatchesEvents(t *testing.T) {
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 80))
		events := drawEvents(r)
		s := newTruthStore(t)
		for _, x := range deltaSenders() {
			s.send(x.name, x.points(events), 1+r.IntN(20))
		}
		if seed%2 == 1 {
			require.NoError(t, s.db.Flush(t.Context()))
		}
		for _, x := range deltaSenders() {
			for _, width := range []int{60, 75 + r.IntN(200), 300, 3600} {
				got := s.increase(x.name, width)
				for end := 0; end <= 60*truthMinutes; end += 20 {
					// Only the first delta can be adjusted, and only if the range is not made of whole export intervals.
					want, tolerance := truth(events, end, width)
					if width%60 == 0 && !x.coversIdle {
						tolerance = 0
					}
					require.InDelta(t, want, got.values[end], 1.1*tolerance+1e-9, "seed %d, %s, %d s until second %d", seed, x.name, width, end)
				}
			}
		}
	}
}

// TestResultsDependOnlyOnTheirSeries compares each sender alone with all of them under the same names, also after an
// export and an import.
func TestResultsDependOnlyOnTheirSeries(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 81))
	events := drawEvents(r)
	senders := map[string][]exported{
		"cumulative":            cumulativePoints(r, events, 0, false),
		"cumulative restarting": cumulativePoints(r, events, 0.5, false),
		"cumulative advancing":  cumulativePoints(r, events, 0, true),
	}
	for _, x := range deltaSenders() {
		senders[x.name] = x.points(events)
	}
	shared := newTruthStore(t)
	for name, points := range senders {
		shared.send(name, points, truthMinutes)
	}
	copied := shared.copied()
	require.NoError(t, copied.db.Flush(t.Context()))
	for name, points := range senders {
		alone := newTruthStore(t)
		alone.send(name, points, truthMinutes)
		for _, width := range []int{75, 150, 1800} {
			expr := fmt.Sprintf(`increase({__name__=~"x_tota.",sender=%q}[%ds])`, name, width)
			want := alone.evaluate(alone.engines[0], expr)
			require.NotEmpty(t, want.values, expr)
			for _, s := range []*truthStore{shared, copied} {
				for _, e := range s.engines {
					require.Equal(t, want, s.evaluate(e, expr), expr)
				}
			}
		}
	}
}

func steadyEvents(perMinute int) []int {
	events := make([]int, truthMinutes+1)
	for i := range events {
		events[i] = perMinute
	}
	return events
}

func TestSteadyRateIsTheSameForAnyRange(t *testing.T) {
	events := steadyEvents(60)
	cumulative := cumulativePoints(rand.New(rand.NewPCG(0, 0)), events, 0, false)
	steady := deltaSenders()[0].points(events)
	var newCounter []exported
	for minute := 101; minute <= truthMinutes; minute++ {
		newCounter = append(newCounter, exported{start: 100, end: minute, value: 60 * (minute - 100), cumulative: true})
	}
	s := newTruthStore(t)
	s.send("steady", steady, 7)
	withoutStarts := deltaSenders()[4].points(events)
	s.send("without starts", withoutStarts[:100], 1)
	s.send("without starts", withoutStarts[99:], 7) // which begins with a retry
	s.send("changing", cumulative[:80], 7)
	s.send("changing", steady[80:100], 7)
	s.send("changing", newCounter, 7)
	for name, widths := range map[string][]int{"steady": {60, 75, 130, 3600}, "without starts": {60, 75, 130, 3600}, "changing": {130, 300, 3600}} {
		for _, width := range widths {
			got := s.increase(name, width)
			require.Empty(t, got.warnings, name)
			for end := width + 120; end <= 60*truthMinutes; end++ {
				if end%20 == 0 {
					require.InDelta(t, width, got.values[end], 1e-6, "%s, %d s until second %d", name, width, end)
				}
			}
		}
	}
}

func TestOutageAfterIdlePeriod(t *testing.T) {
	const day = 24 * 60
	s := newTruthStore(t)
	outage := []exported{{start: 10 - day, end: 10, value: 1}}
	for minute := 11; minute <= 40; minute++ {
		outage = append(outage, exported{start: minute - 1, end: minute, value: 500})
	}
	s.send("outage", outage, 1)
	require.Equal(t, 15_001.0, s.increase("outage", 3600).values[40*60])

	s.send("burst", []exported{{start: 10 - day, end: 10, value: 28}}, 1)
	burst := s.increase("burst", 300)
	require.Equal(t, 28.0, burst.values[12*60])
	require.Contains(t, burst.warnings, "was counted in full")
}

func TestRateOfSubqueryWarnsAboutDeltas(t *testing.T) {
	s := newTruthStore(t)
	events := steadyEvents(1)
	s.send("delta", deltaSenders()[0].points(events), truthMinutes)
	s.send("cumulative", cumulativePoints(rand.New(rand.NewPCG(0, 0)), events, 0, false), truthMinutes)
	for expr, warns := range map[string]bool{
		`rate(sum(x_total)[5m:1m])`:                                  true,
		`increase(last_over_time({__name__=~"h_c.*"}[2m])[5m:1m])`:   true,
		`histogram_count(irate(sum(e)[5m:1m]))`:                      true,
		`rate(sum(x_total{sender="cumulative"})[5m:1m])`:             false,
		`sum_over_time(sum(x_total)[5m:1m])`:                         false,
		`max_over_time(sum(rate(x_total[5m]))[5m:1m])`:               false,
		`rate(sum(increase(x_total{sender="delta"}[1000m]))[5m:1m])`: false,
	} {
		for _, e := range s.engines {
			require.Equal(t, warns, strings.Contains(s.evaluate(e, expr).warnings, "a subquery passes"), expr)
		}
	}
}

func TestAppenderGetsTemporalityByDefault(t *testing.T) {
	var starts []int64
	in, err := ingest.New(appendFunc(func(b *model.Batch) error {
		starts = append(starts, b.ST...)
		for _, h := range b.Hist {
			starts = append(starts, h.ST)
		}
		return nil
	}), nil)
	require.NoError(t, err)
	s := &truthStore{t: t, handler: New(in, nil)}
	s.send("any", []exported{{end: 1, value: 1}, {end: 2, value: 1, cumulative: true}}, 1)
	require.True(t, slices.ContainsFunc(starts, temporality.IsDelta))

	starts = temporality.AppendStarts(nil, starts)
	slices.Sort(starts)
	require.Equal(t, []int64{0, truthEpoch * 1000}, slices.Compact(starts), "target_info has no start")
}
