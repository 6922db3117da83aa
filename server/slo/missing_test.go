package slo_test

import (
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/slo"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

const missingAlert = "SLOInputMissing"

// stream describes the samples of a series. Its times are minutes from noon.
type stream struct {
	labels    []string
	from, to  int
	every     int     // default 1
	perMinute float64 // events
	isDelta   bool
	isNative  bool // a histogram in which 3 of 4 events are at most 0.25, and the others exceed 0.5
}

func series(name string, others ...string) []string {
	return append([]string{"__name__", name}, others...)
}

// scrape stores the sample of a stream at a minute, if it has one.
func (f *fixture) scrape(t *testing.T, s stream, minute int) {
	if minute < s.from || minute > s.to || (minute-s.from)%max(s.every, 1) != 0 {
		return
	}

	at := noon.Add(time.Duration(minute) * time.Minute).UnixMilli()
	value := 100 + s.perMinute*float64(minute-s.from)
	var start int64
	var hint histogram.CounterResetHint
	if s.isDelta {
		hint = histogram.GaugeType
		value = s.perMinute
		start = temporality.Record(temporality.Delta, at, at-time.Minute.Milliseconds())
	}

	b := &model.Batch{Series: []model.BatchSeries{{Key: model.AppendKey(nil, labels.FromStrings(s.labels...))}}}
	if s.isNative {
		b.Series[0].HTo = 1
		b.Hist = []model.HistogramSample{{T: at, ST: start, FH: &histogram.FloatHistogram{CounterResetHint: hint, Count: value, Sum: value / 3,
			PositiveSpans: []histogram.Span{{Offset: -2, Length: 3}}, PositiveBuckets: []float64{0.75 * value, 0, 0.25 * value}}}}
	} else {
		b.Series[0].To = 1
		b.T = []int64{at}
		b.ST = []int64{start}
		b.V = []float64{value}
	}
	_, err := f.store.Append(t.Context(), b)
	require.NoError(t, err)
}

// play scrapes the streams and evaluates an SLO in each of the 40 minutes until noon. It returns the minutes in which the
// condition of missingAlert holds.
func (f *fixture) play(t *testing.T, o slo.Objective, streams ...stream) (missing []int) {
	o.Name = "shop"
	o.Target = 50
	objectives := valid(t, o)
	f.api.Set(objectives)

	for minute := -40; minute <= 0; minute++ {
		for _, s := range streams {
			f.scrape(t, s, minute)
		}
		if _, holds := f.evaluateAt(t, objectives, noon.Add(time.Duration(minute)*time.Minute))[missingAlert]; holds {
			missing = append(missing, minute)
		}
	}
	return missing
}

func TestMissingInput(t *testing.T) {
	const (
		good   = "sum(rate(good[$window]))"
		total  = "sum(rate(total[$window]))"
		errors = "sum(rate(errors[$window]))"
	)
	counters := slo.Objective{Good: "total", Total: "total"}
	native := slo.Objective{Good: "histogram_count(" + total + ")", Total: "histogram_count(" + total + ")"}
	ends := func(name string) stream { return stream{labels: series(name), from: -40, to: -20, perMinute: 60} }
	continues := func(name string) stream { return stream{labels: series(name), from: -40, perMinute: 60} }
	with := func(s stream, change func(*stream)) stream {
		change(&s)
		return s
	}

	for name, c := range map[string]struct {
		slo.Objective
		streams []stream
		missing string // the selector, from five minutes after its end
	}{
		"all events end":           {counters, []stream{ends("total")}, "total"},
		"a slow scrape ends":       {counters, []stream{with(ends("total"), func(s *stream) { s.every = 2 })}, "total"},
		"a native histogram ends":  {native, []stream{with(ends("total"), func(s *stream) { s.isNative = true })}, "total"},
		"the denominator ends":     {slo.Objective{ErrorRatio: errors + " / " + total}, []stream{ends("total")}, "total"},
		"a gauge ends":             {slo.Objective{ErrorRatio: "avg(avg_over_time(failing[$window])) * 0"}, []stream{ends("failing")}, "failing"},
		"only the good events end": {slo.Objective{Good: good, Total: total}, []stream{ends("good"), continues("total")}, "good"},
		"a quiet histogram becomes native": {slo.Objective{Good: `h_bucket{le="1"}`, Total: `h_count{job="a"}`}, []stream{
			{labels: series("h_bucket", "job", "a", "le", "1"), from: -40, to: -20},
			{labels: series("h_count", "job", "a"), from: -40, to: -20},
			{labels: series("h", "job", "a"), from: -19, isNative: true},
		}, `h_count{job="a"}`},

		"a quiet histogram ends, and another job has a native one": {Objective: slo.Objective{Good: `h_count{job="a"}`, Total: `h_count{job="a"}`}, streams: []stream{
			{labels: series("h_count", "job", "a"), from: -40, to: -20},
			{labels: series("h", "job", "b"), from: -40, isNative: true},
		}},
		"a quiet service is scaled to zero": {Objective: counters, streams: []stream{with(ends("total"), func(s *stream) { s.perMinute = 0 })}},
		"deltas of 0 pause":                 {Objective: counters, streams: []stream{{labels: series("total"), from: -40, to: -20, isDelta: true}}},
		"a counter stands still":            {Objective: counters, streams: []stream{with(continues("total"), func(s *stream) { s.perMinute = 0 })}},
		"errors have never existed":         {Objective: slo.Objective{ErrorRatio: errors + " / " + total}, streams: []stream{continues("total")}},
		"errors end":                        {Objective: slo.Objective{Good: total + " - " + errors, Total: total}, streams: []stream{ends("errors"), continues("total")}},
		"good events become errors":         {Objective: slo.Objective{Good: "good", Total: "total"}, streams: []stream{ends("good"), continues("total")}},
		"deltas pause":                      {Objective: counters, streams: []stream{with(ends("total"), func(s *stream) { s.isDelta = true })}},
		"delta histograms pause": {Objective: native, streams: []stream{with(ends("total"), func(s *stream) {
			s.isDelta = true
			s.isNative = true
		})}},
		"samples are sparse":         {Objective: counters, streams: []stream{with(continues("total"), func(s *stream) { s.every = 7 })}},
		"nothing has ever matched":   {Objective: counters},
		"another instance continues": {Objective: counters, streams: []stream{ends("total"), {labels: series("total", "pod", "new"), from: -15, perMinute: 60}}},
		"an offset covers the delay": {Objective: slo.Objective{ErrorRatio: "0 * sum(rate(total[$window] offset 20m))"}, streams: []stream{ends("total")}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			missing := f.play(t, c.Objective, c.streams...)
			status := f.status(t)[0]
			if c.missing == "" {
				require.Empty(t, missing)
				require.Empty(t, status.Missing)
				return
			}

			require.Len(t, missing, 16)
			require.Equal(t, -15, missing[0])
			require.Equal(t, []string{c.missing}, status.Missing)
			require.Equal(t, "no_data", status.State)
		})
	}
}

func TestMissingInputEndsOnlyWithNewSamples(t *testing.T) {
	f := newFixture(t)
	o := slo.Objective{Name: "shop", Target: 50, Good: "total", Total: "total"}
	f.play(t, o, stream{labels: series("total"), from: -40, to: -20, perMinute: 60})

	const week = 7 * 24 * 60
	later := noon.Add(week * time.Minute)
	require.Contains(t, f.evaluateAt(t, valid(t, o), later), missingAlert)
	f.scrape(t, stream{labels: series("total"), from: week + 1, to: week + 1}, week+1)
	require.NotContains(t, f.evaluateAt(t, valid(t, o), later.Add(time.Minute)), missingAlert)
}

func TestManualBridgesMigrationToNativeHistograms(t *testing.T) {
	page, err := os.ReadFile("../../cmd/strandline/manual/slos.md")
	require.NoError(t, err)
	example := regexp.MustCompile("(?s)### Migrating to native histograms.*?```yaml\n(.*?)```").FindSubmatch(page)
	var file struct {
		SLO []struct{ Good, Total string }
	}
	require.NoError(t, yaml.Unmarshal(example[1], &file))

	// All events of the classic histogram are good. The counters of one instance stand still.
	const name = "http_request_duration_seconds"
	f := newFixture(t)
	missing := f.play(t, slo.Objective{Good: file.SLO[0].Good, Total: file.SLO[0].Total},
		stream{labels: series(name+"_bucket", "job", "shop", "le", "0.3"), from: -40, to: -21, perMinute: 60},
		stream{labels: series(name+"_bucket", "job", "shop", "le", "+Inf"), from: -40, to: -21, perMinute: 60},
		stream{labels: series(name, "job", "shop"), from: -20, perMinute: 60, isNative: true},
		stream{labels: series(name, "job", "shop", "pod", "idle"), from: -20, isNative: true})

	require.Empty(t, missing)
	status := f.status(t)[0]
	require.Equal(t, "ok", status.State)
	require.InDelta(t, 0.25/0.5, *status.BurnRates["5m"], 1e-9)
	require.InDelta(t, 0.125, *status.ErrorRatio, 0.005)
}
