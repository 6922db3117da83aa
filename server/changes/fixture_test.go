package changes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/changes"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Tests count time in scrapes.
const (
	epoch    = 1_700_000_000 // Unix time of scrape 0
	interval = 15            // seconds
	scrapes  = 240
)

func secondsAt(scrape int) int64 { return epoch + int64(scrape)*interval }

// span is a range of scrapes that excludes to.
type span struct{ from, to int }

func (s span) has(i int) bool { return s.from <= i && i < s.to }

// pick returns inside for the scrapes of the span, and outside for all others.
func (s span) pick(i int, inside, outside float64) float64 {
	if s.has(i) {
		return inside
	}
	return outside
}

func (s span) query() string {
	return fmt.Sprintf("start=%d&end=%d", secondsAt(s.from), secondsAt(s.to))
}

// series has one value per scrape, which is NaN if the series is absent.
type series struct {
	labels labels.Labels
	values [scrapes]float64
}

// apply replaces the values in a span.
func (s *series) apply(during span, f func(i int, v float64) float64) {
	for i := during.from; i < min(during.to, scrapes); i++ {
		s.values[i] = f(i, s.values[i])
	}
}

// applyToRate replaces the rates of a counter in a span.
func (s *series) applyToRate(during span, f func(perSecond float64) float64) {
	original := s.values
	added := 0.0
	for i := 1; i < scrapes; i++ {
		if increase := original[i] - original[i-1]; during.has(i) && increase >= 0 {
			added += f(increase/interval)*interval - increase
		}
		s.values[i] += added
	}
}

func (s *series) remove(during span) {
	s.apply(during, func(int, float64) float64 { return math.NaN() })
}

// dataset is a database that is much faster to fill than a querytest.Store.
type dataset struct {
	model.Reader // nil; the search uses only the methods of dataset
	series       []*series
	metadata     []model.Metadata
}

func mustLabels(text string) labels.Labels {
	ls, err := parser.NewParser(parser.Options{}).ParseMetric(text)
	if err != nil {
		panic(err)
	}
	return ls
}

func (d *dataset) gauge(name string, at func(i int) float64) *series {
	s := &series{labels: mustLabels(name)}
	for i := range s.values {
		s.values[i] = at(i)
	}
	d.series = append(d.series, s)
	return s
}

// counter adds a series that is absent where its rate is NaN.
func (d *dataset) counter(name string, total float64, perSecond func(i int) float64) *series {
	return d.gauge(name, func(i int) float64 {
		rate := perSecond(i)
		if math.IsNaN(rate) {
			return rate
		}
		total += rate * interval
		return total
	})
}

func constant(v float64) func(int) float64 { return func(int) float64 { return v } }

func matcherOf(selector string) func(labels.Labels) bool {
	matchers, err := parser.NewParser(parser.Options{}).ParseMetricSelector(selector)
	if err != nil {
		panic(err)
	}
	return labels.Selector(matchers).Matches
}

func (d *dataset) matching(selector string) (list []*series) {
	matches := matcherOf(selector)
	for _, s := range d.series {
		if matches(s.labels) {
			list = append(list, s)
		}
	}
	if len(list) == 0 {
		panic("no series matches " + selector)
	}
	return list
}

// Metadata implements model.Reader.
func (d *dataset) Metadata(context.Context, string) ([]model.Metadata, error) { return d.metadata, nil }

// LabelValues implements model.Reader.
func (d *dataset) LabelValues(_ context.Context, name string, req *model.SelectRequest) (values []string, _ error) {
	for _, s := range d.series {
		if labels.Selector(req.Matchers).Matches(s.labels) {
			values = append(values, s.labels.Get(name))
		}
	}
	slices.Sort(values)
	return slices.Compact(values), nil
}

// SelectStreams implements model.Reader for one request.
func (d *dataset) SelectStreams(_ context.Context, reqs []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	var list []model.Series
	for _, s := range d.series {
		if labels.Selector(reqs[0].Matchers).Matches(s.labels) {
			list = append(list, model.NewSeries(s.labels, selectedSeries{s, reqs[0]}.read))
		}
	}
	slices.SortFunc(list, func(a, b model.Series) int { return labels.Compare(a.Labels(), b.Labels()) })
	return model.Streams([]*model.Selection{{Series: list}}, nil)
}

type selectedSeries struct {
	*series
	req *model.SelectRequest
}

// read implements model.Series.Read. Like a scraper, it adds a stale marker where the series becomes absent.
func (s selectedSeries) read(dst *model.Columns) error {
	for i, v := range s.values[:] {
		if math.IsNaN(v) {
			if i == 0 || math.IsNaN(s.values[i-1]) {
				continue
			}
			v = math.Float64frombits(value.StaleNaN)
		}
		if t := secondsAt(i) * 1000; s.req.MinT <= t && t <= s.req.MaxT {
			dst.T = append(dst.T, t)
			dst.V = append(dst.V, v)
		}
	}
	return nil
}

type row struct {
	changes.Change
	Measure          string
	Values           []*float64
	FromPeers        bool   `json:"before_from_peers"`
	BeforeUnknown    bool   `json:"before_unknown"`
	RampEnd          string `json:"ramp_end"`
	NewTargetMetrics int    `json:"new_target_metrics"`
}

type response struct {
	status int
	body   string
	Data   struct {
		Changes     []row
		Start, Step float64
		History     float64 `json:"history_seconds"`
	}
	Warnings []string
}

func (r response) String() string {
	var text strings.Builder
	for _, c := range r.Data.Changes {
		fmt.Fprintf(&text, "\n%3.0f %s %.4g -> %.4g %s %s", c.Strength, c.Measure, c.Before, c.During, c.Metric, c.RampEnd)
	}
	return text.String()
}

func newFinder(r model.Reader, maxSeries int) *changes.Finder {
	return changes.New(r, parser.NewParser(parser.Options{}), time.Hour, maxSeries)
}

func request(t testing.TB, f *changes.Finder, query string) (res response) {
	t.Helper()
	rc := &fasthttp.RequestCtx{}
	rc.Init(&fasthttp.Request{}, nil, nil)
	rc.Request.SetRequestURI(changes.Path + "?" + query)
	rc.SetUserValue(scope.Key{}, (*scope.Scope)(nil))
	f.Routes()[0].Handler(rc)
	require.NoError(t, json.Unmarshal(rc.Response.Body(), &res))
	res.body = string(rc.Response.Body())
	res.status = rc.Response.StatusCode()
	return res
}

func find(t testing.TB, r model.Reader, selected span) response {
	t.Helper()
	res := request(t, newFinder(r, 0), selected.query())
	require.Equal(t, fasthttp.StatusOK, res.status)
	return res
}
