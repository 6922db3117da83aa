package client

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	qlive "github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/query/querytest"
)

const testStep = 5 * time.Second

// graph keeps the latest version of each step of a subscription.
type graph struct {
	t           *testing.T
	sub         *Subscription
	steps       map[int64]Update
	corrections int
	errs        []error
}

func newGraph(t *testing.T, c *Client, expr string) *graph {
	sub, err := c.Subscribe(Query{Expr: expr, Step: testStep})
	check(t, err)
	return &graph{t: t, sub: sub, steps: map[int64]Update{}}
}

// read processes the queued updates.
func (g *graph) read() {
	for {
		u, ok, err := g.sub.pop()
		check(g.t, err)
		old, known := g.steps[u.Time.UnixMilli()]
		switch {
		case !ok:
			return
		case u.Dropped != nil:
			g.t.Errorf("dropped %+v", u.Dropped)
		case u.Err != nil:
			g.errs = append(g.errs, u.Err)
		case u.Samples == nil:
		case known && u.Rev <= old.Rev:
			g.t.Errorf("at %s: revision %d follows %d", u.Time, u.Rev, old.Rev)
		default:
			g.steps[u.Time.UnixMilli()] = u
			if known {
				g.corrections++
			}
		}
	}
}

func watch(d time.Duration, graphs ...*graph) {
	for range d / time.Second {
		time.Sleep(time.Second)
		synctest.Wait()
		for _, g := range graphs {
			g.read()
		}
	}
}

// compare checks every step against Prometheus' engine.
func (g *graph) compare(complete *querytest.Store, from, to time.Time) {
	prometheus := promql.NewEngine(promql.EngineOpts{MaxSamples: 1e6, Timeout: time.Minute, EnableAtModifier: true, Parser: parser.NewParser(parser.Options{})})
	for at := from; at.Before(to); at = at.Add(testStep) {
		q, err := prometheus.NewInstantQuery(g.t.Context(), query.NewQueryable(complete), nil, g.sub.sub.Query, at)
		check(g.t, err)
		vector, err := q.Exec(g.t.Context()).Vector()
		check(g.t, err)
		got, want := map[string]float64{}, map[string]float64{}
		for _, s := range vector {
			want[s.Metric.String()] = s.F
		}
		q.Close()
		u, ok := g.steps[at.UnixMilli()]
		for _, s := range u.Samples {
			got[labels.FromMap(s.Labels).String()] = s.Value
		}
		if !ok || !maps.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) < 1e-9 }) {
			g.t.Errorf("%s after %s: got %v, want %v", g.sub.sub.Query, at.Sub(from), got, want)
			return
		}
	}
}

// sender delays, splits, reorders and replays the samples of a counter.
type sender struct {
	name     string
	total    float64
	backlog  []sample
	cutUntil time.Time
}

func (s *sender) scrape(rng *rand.Rand) []sample {
	now := time.Now()
	s.total += float64(rng.IntN(100))
	samples := []sample{{"requests", s.name, now, s.total}}
	if now.After(s.cutUntil) && rng.IntN(15) == 0 {
		s.cutUntil = now.Add(time.Duration(rng.IntN(400)) * time.Second)
		samples = append(samples, sample{"requests", fmt.Sprint(s.name, now.Unix()), now, 1}) // exists only in the backlog
	}
	s.backlog = append(s.backlog, samples...)
	return samples
}

func (s *sender) send(rng *rand.Rand, n *node) {
	if len(s.backlog) == 0 || time.Now().Before(s.cutUntil) {
		return
	}
	from := rng.IntN(2) * rng.IntN(len(s.backlog))
	to := min(from+1+rng.IntN(60), len(s.backlog))
	n.write(s.backlog[from:to]...)
	if rng.IntN(4) > 0 { // Otherwise, the response is lost and the samples are replayed.
		s.backlog = slices.Delete(s.backlog, from, to)
	}
}

//tier:long
func TestConvergesAfterLateSamples(t *testing.T) {
	for _, x := range []struct {
		name       string
		opts       qlive.Options
		feedBuffer int
		outages    bool
	}{
		{name: "connected"},
		{name: "feed overflows", feedBuffer: 8},
		{name: "no feeds", opts: qlive.Options{MaxSamples: 1}},
		{name: "outages", outages: true},
	} {
		for seed := range uint64(3) {
			t.Run(fmt.Sprint(x.name, "/seed=", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					simulate(t, rand.New(rand.NewPCG(seed, 1)), newNode(t, x.opts, x.feedBuffer), x.outages)
				})
			})
		}
	}
}

func simulate(t *testing.T, rng *rand.Rand, n *node, outages bool) {
	c := n.connect(nil)
	var graphs []*graph
	for _, expr := range []string{`requests`, `sum(rate(requests[1m]))`, `recorded`, `requests - requests offset 2m`,
		`max_over_time(recorded[1m:10s])`, `absent_over_time(requests{instance="a"}[20s])`, `recorded @ end()`} {
		graphs = append(graphs, newGraph(t, c, expr))
	}
	complete := querytest.New()
	record := func(samples ...sample) []sample {
		_, err := complete.Append(t.Context(), batchOf(samples))
		check(t, err)
		return samples
	}
	senders := []*sender{{name: "a"}, {name: "b"}, {name: "c"}}
	start := time.Now()
	restartAt := rng.IntN(100)
	for i := range 120 {
		watch(testStep, graphs...)
		for _, s := range senders {
			record(s.scrape(rng)...)
			s.send(rng, n)
		}
		n.write(record(sample{"recorded", "a", time.Now(), float64(i)})...)
		if rng.IntN(8) == 0 { // A rule repair overwrites an earlier result.
			v := []float64{-1, math.Float64frombits(value.StaleNaN)}[rng.IntN(2)]
			n.write(record(sample{"recorded", "a", start.Add(time.Duration(1+rng.IntN(i+1)) * testStep), v})...)
		}
		if outages && i == restartAt {
			n.stop()
			watch(time.Duration(rng.IntN(30))*testStep, graphs...)
			n.start()
		}
	}
	if outages { // The last backlogs arrive while the client is disconnected.
		n.setServer(nil)
	}
	for _, s := range senders {
		for len(s.backlog) > 0 {
			watch(time.Second, graphs...)
			s.send(rng, n)
		}
	}
	if outages {
		n.stop()
		n.start()
	}
	end := time.Now()
	watch(2*time.Minute, graphs...)
	for _, g := range graphs {
		g.compare(complete, start.Add(testStep), end)
	}
}

// A reload delivers only the steps that differ, and waits for a caller with a short queue.
func TestReload(t *testing.T) {
	for _, x := range []struct {
		name, expr        string
		status            int32
		corrections, errs int
		message           string
	}{
		{name: "vector", expr: `m`, corrections: 60},
		{name: "scalar", expr: `scalar(m @ end())`, corrections: 60},
		{name: "unchanged", expr: `max(m)`},
		{name: "failing steps", expr: `m * on () group_left last_over_time(m[10s])`, errs: 2, message: "duplicate series"},
		{name: "overloaded", expr: `m`, status: 503, corrections: 60, errs: 1, message: "may be missing late samples"},
		{name: "rejected", expr: `m`, status: 404, errs: 1, message: "/api/v1/query_range returned 404"},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, qlive.Options{}, 0)
				at := time.Now().Add(testStep)
				n.write(sample{"m", "a", at, 2.5e-9})
				g := newGraph(t, n.connect(&Options{Buffer: 8}), x.expr)
				watch(7*time.Minute, g)
				n.queryStatus.Store(x.status)
				n.write(sample{"m", "b", at, 0})
				watch(time.Minute, g)
				n.queryStatus.Store(0)
				watch(time.Minute, g)
				if g.corrections != x.corrections || len(g.errs) != x.errs || !strings.Contains(fmt.Sprint(g.errs), x.message) {
					t.Errorf("got %d corrections and errors %v, want %+v", g.corrections, g.errs, x)
				}
			})
		})
	}
}

func TestDroppedRangeIncludesCorrections(t *testing.T) {
	s := &Subscription{c: &Client{opts: &Options{Buffer: 1}}}
	for _, sec := range []int64{5, 9, 2, 3, 10} {
		s.push(Update{Time: time.Unix(sec, 0), Samples: []Sample{}})
	}
	if d := s.mu.dropped; d.From.Unix() != 2 || d.To.Unix() != 9 {
		t.Errorf("got %+v", d)
	}
}

func FuzzParseSteps(f *testing.F) {
	f.Add([]byte(`{"data":{"resultType":"matrix","result":[{"metric":{"a":"b"},"values":[[1,"2"]],"histograms":[[3,{"count":"5"}]]}]}}`))
	f.Add([]byte(`{"data":{"resultType":"vector","result":[{"metric":{},"value":[4,"NaN"]}]},"warnings":["w"]}`))
	f.Add([]byte(`{"data":{"resultType":"scalar","result":[1.5]}}`))
	f.Add([]byte(`{"errorType":"execution","error":"failed"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if steps, err := parseSteps(body, stepRange{1000, 3000, 1000}); err == nil && len(steps) != 3 {
			t.Fatalf("got %+v", steps)
		}
	})
}
