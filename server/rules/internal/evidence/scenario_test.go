package evidence

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/inputs"
	"github.com/strandline-db/strandline/server/rules/internal/outage"
	"github.com/strandline-db/strandline/server/rules/internal/targets"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the results in testdata")

// interval is that of all scrapes and evaluations.
const interval = 15 * time.Second

// TestScenarios runs the files in testdata. A line is a comment, a command, or the result of the preceding command, which
// starts with ">". Labels contain no spaces. The commands are:
//
//	rule EXPR                               start at the time 0 with a new alerting rule, and nothing else
//	record NAME COUNT EXPR                  add recording rules, in whose expressions $N is their number
//	target LABELS METRIC[,METRIC] [OPTION]  add series with a sample every 15 seconds
//	outage from=D to=D                      record an outage of the storage, and advance to its end
//	skip LABELS                             skip the scrapes of a target
//	fail METRIC                             make reading a metric fail
//	TIME absent|returned LABELS [OPTION]    observe an alert
//
// A target lacks its samples from=D on, optionally only up to=D. With backlog, they arrive at that time. With marker, it
// has a stale marker instead. An alert has fired at 1m, or is new, or has the options pending, since=D and held=D. With
// partial, some shards are unavailable.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)

	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			require.NoError(t, err)

			got := play(t, string(want))
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(want), got)
		})
	}
}

func play(t *testing.T, text string) string {
	var out strings.Builder
	var s *scenario
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, ">") {
			continue
		}
		out.WriteString(line)

		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case words[0] == "rule":
			s = newScenario(t, strings.Join(words[1:], " "))
		default:
			out.WriteString(s.run(words))
		}
	}
	return out.String()
}

type scenario struct {
	t       *testing.T
	clock   *clock.Manual
	outages outage.Log
	tracker *targets.Tracker
	monitor *Monitor

	query     string
	recorders map[string][]string // the expressions for each metric
	series    []series
	skipped   []labels.Labels
	failing   string
	options   map[string]string // of the current command
}

type series struct {
	labels                labels.Labels
	from, to              time.Time // of the missing samples; zero if there are none, or no end
	hasBacklog, hasMarker bool
}

func epoch() time.Time { return time.Unix(1e9, 0) }

func newScenario(t *testing.T, query string) *scenario {
	const grace = 10 * time.Minute
	logger := slog.New(slog.DiscardHandler)

	s := &scenario{t: t, clock: clock.NewManual(epoch()), query: query, recorders: map[string][]string{}}
	s.tracker = targets.New(targets.Options{Select: s.selectSeries, Grace: grace, Clock: s.clock, Logger: logger})
	s.monitor = NewMonitor(Options{
		Outages: &s.outages, Tolerance: time.Hour, Grace: grace, Clock: s.clock, Logger: logger,
		Targets:     func() *targets.Table { return s.tracker.Current(t.Context()) },
		SenderOf:    func(target labels.Labels) labels.Labels { return target.MatchLabels(true, "cluster") },
		Skipped:     func() []labels.Labels { return s.skipped },
		Discovering: func() bool { return false },
	})
	return s
}

func (s *scenario) run(words []string) (result string) {
	s.options = map[string]string{"at": words[0]}
	for _, word := range words[1:] {
		name, v, _ := strings.Cut(word, "=")
		s.options[name] = v
	}

	switch words[0] {
	case "record":
		count, err := strconv.Atoi(words[2])
		require.NoError(s.t, err)
		for i := range count {
			s.recorders[words[1]] = append(s.recorders[words[1]], strings.ReplaceAll(strings.Join(words[3:], " "), "$N", strconv.Itoa(i)))
		}
	case "target":
		for metric := range strings.SplitSeq(words[2], ",") {
			added := series{labels: s.labels(metric + words[1]), from: s.time("from"), to: s.time("to"), hasBacklog: s.has("backlog"), hasMarker: s.has("marker")}
			s.series = append(s.series, added)
		}
	case "outage":
		s.advance(s.time("to"))
		s.outages.Record(s.time("from"), s.time("to"))
	case "skip":
		s.skipped = append(s.skipped, s.labels(words[1]))
	case "fail":
		s.failing = words[1]
	default:
		return "> " + describe(s.observe(words[1] == "returned", s.labels(words[2]))) + "\n"
	}
	return ""
}

func (s *scenario) has(option string) bool {
	_, ok := s.options[option]
	return ok
}

func (s *scenario) time(option string) time.Time {
	if !s.has(option) {
		return time.Time{}
	}
	d, err := time.ParseDuration(s.options[option])
	require.NoError(s.t, err)
	return epoch().Add(d)
}

func (s *scenario) labels(text string) labels.Labels {
	ls, err := parser.NewParser(parser.Options{}).ParseMetric(text)
	require.NoError(s.t, err)
	return ls
}

// advance reads the targets every five seconds up to a time.
func (s *scenario) advance(to time.Time) {
	require.False(s.t, to.Before(s.clock.Now()), "the time cannot go back")
	for s.clock.Now().Before(to) {
		s.clock.Advance(5 * time.Second)
		s.tracker.Current(s.t.Context())
	}
}

// selectSeries implements targets.SelectFunc.
func (s *scenario) selectSeries(_ context.Context, matchers []*labels.Matcher, from, to time.Time, f func(storage.Series) error) error {
	if (inputs.Selector{Matchers: matchers}).Metric() == s.failing {
		return errors.New("unavailable")
	}

	for _, x := range s.series {
		if !labels.Selector(matchers).Matches(x.labels) {
			continue
		}
		times, values := x.samples(from, to, s.clock.Now())
		if err := f(&storage.SeriesEntry{Lset: x.labels, SampleIteratorFn: storage.MockSeries(nil, times, values, nil).Iterator}); err != nil {
			return err
		}
	}
	return nil
}

func (x *series) samples(from, to, now time.Time) (times []int64, values []float64) {
	for at := epoch(); !at.After(to); at = at.Add(interval) {
		v := 1.0
		isMissing := !x.from.IsZero() && !at.Before(x.from) && (x.to.IsZero() || at.Before(x.to))
		hasArrived := x.hasBacklog && !now.Before(x.to)
		if x.hasMarker && at.Equal(x.from) {
			v = math.Float64frombits(value.StaleNaN)
		} else if isMissing && !hasArrived {
			continue
		}

		if !at.Before(from) {
			times = append(times, at.UnixMilli())
			values = append(values, v)
		}
	}
	return times, values
}

func (s *scenario) observe(returned bool, alert labels.Labels) alertstate.Observation {
	at := s.time("at")
	s.advance(at)

	recorders := func(d *inputs.Dependency) (list []inputs.Evaluation) {
		for _, query := range s.recorders[(inputs.Selector{Matchers: d.Matchers}).Metric()] {
			list = append(list, inputs.Evaluation{Query: query, At: d.At, Lag: interval})
		}
		return list
	}
	check := s.monitor.Begin(Evaluation{
		At: at, Previous: at.Add(-interval), Next: at.Add(interval), Partial: s.has("partial"),
		Dependencies: func() []*inputs.Dependency {
			return inputs.Resolve(inputs.Evaluation{Query: s.query, At: at, Lag: interval}, recorders)
		},
		Select: func(*scope.Scope) targets.SelectFunc { return s.selectSeries },
	})
	if check.FollowsOutage() {
		check.InspectEarly(s.t.Context())
	}
	return check.Observe(s.t.Context(), []Subject{{Entry: s.entry(alert), Returned: returned}})[0]
}

func (s *scenario) entry(alert labels.Labels) (e alertstate.Entry) {
	e.Labels = alert
	if s.has("new") {
		return e
	}

	e.State = alertstate.Firing
	e.ActiveAt = epoch().Add(time.Minute)
	e.EvaluatedAt = s.time("at").Add(-interval)
	if s.has("pending") {
		e.State = alertstate.Pending
	}
	if s.has("since") {
		e.ActiveAt = s.time("since")
	}
	if s.has("held") {
		e.UnknownSince = s.time("held")
		e.HeldBy = "sender"
	}
	return e
}

func describe(o alertstate.Observation) string {
	words := []string{[]string{"false", "true", "unknown"}[o.Result]}
	add := func(isSet bool, format string, args ...any) {
		if isSet {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}

	add(o.Cause != "", "cause=%s", o.Cause)
	add(o.Limit != 0, "limit=%v", o.Limit)
	add(!o.LastSample.IsZero(), "last=%v", o.LastSample.Sub(epoch()))
	add(!o.Expiry.IsZero(), "expiry=%v", o.Expiry.Sub(epoch()))
	add(o.Downtime != 0, "downtime=%v", o.Downtime)
	add(o.Postponed, "postponed")
	add(o.WasFalse, "wasfalse")
	return strings.Join(words, " ")
}
