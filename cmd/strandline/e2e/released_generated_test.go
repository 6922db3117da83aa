package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// TestReleasedGeneratedQueries runs the differential fuzzer of repeated queries on six nodes, of which n1 and n2 run the
// previous release, while a shard moves between n1 and n4.
//
//tier:released
func TestReleasedGeneratedQueries(t *testing.T) {
	needRelease(t, *latest)
	c := formClusterIn(t, "abcabc", program, "--cluster-heal-after=0", "--flush-interval=10s", "--promql-features=promql-per-step-stats")
	for i := range 2 {
		c.nodes[i].terminate(t)
		c.launch(t, i, *latest)
		awaitReady(t, c.nodes[i].child, c.nodes[i].base+"/-/ready")
	}
	rng := rand.New(rand.NewPCG(1, 2))
	querytest.Repeat(t, rng, &mixedSystem{t: t, cluster: c}, querytest.RepeatOptions{Clock: querytest.NewDataClock(rng), Pods: 9, Cycles: 1})
}

// mixedSystem is a querytest.System that uses the HTTP API of a cluster.
type mixedSystem struct {
	t        *testing.T
	cluster  *zonedCluster
	requests atomic.Int64
}

// nextNode alternates between an old node that reads from a new one, a new node that reads from an old one, and a new node
// whose zone has no old one.
func (s *mixedSystem) nextNode() *strandline {
	return s.cluster.nodes[[]int{0, 3, 5}[s.requests.Add(1)%3]]
}

func (s *mixedSystem) Append(b *model.Batch) {
	var all []prompb.TimeSeries
	for _, x := range b.Series {
		series := prompb.TimeSeries{Labels: prompb.FromLabels(model.KeyLabels(x.Key), nil)}
		for i := x.From; i < x.To; i++ {
			series.Samples = append(series.Samples, prompb.Sample{Timestamp: b.T[i], Value: b.V[i]})
		}
		for _, h := range b.Hist[x.HFrom:x.HTo] {
			series.Histograms = append(series.Histograms, prompb.FromFloatHistogram(h.T, h.FH))
		}
		all = append(all, series)
	}
	require.NoError(s.t, writeRetrying(s.t.Context(), s.nextNode(), all))
}

func (s *mixedSystem) Delete(selector []*labels.Matcher, minT, maxT int64) {
	params := url.Values{"match[]": {selectorText(selector)}}
	if minT > math.MinInt64 {
		params.Set("start", time.UnixMilli(minT).Format(time.RFC3339Nano))
		params.Set("end", time.UnixMilli(maxT).Format(time.RFC3339Nano))
	}
	res, err := s.post(s.t.Context(), "admin/tsdb/delete_series", params)
	require.NoError(s.t, err)
	require.Empty(s.t, res.Error)
}

// Flush and Maintain do nothing, because the nodes do both periodically.
func (*mixedSystem) Flush()    {}
func (*mixedSystem) Maintain() {}

// Reshape does not wait for the end of the move, so the following queries overlap it too.
func (s *mixedSystem) Reshape() { s.cluster.startMoveInZoneA(s.t) }

func (s *mixedSystem) Evaluate(ctx context.Context, q querytest.Query, use func(*promql.Result)) {
	path, params := "query", url.Values{"query": {q.Expr}}
	if q.Step == 0 {
		params.Set("time", q.End.Format(time.RFC3339Nano))
	} else {
		path = "query_range"
		params.Set("start", q.Start.Format(time.RFC3339Nano))
		params.Set("end", q.End.Format(time.RFC3339Nano))
		params.Set("step", commonmodel.Duration(q.Step).String())
	}
	if restricted := scope.Of(ctx); restricted != nil {
		for _, selector := range restricted.Unions()[0] {
			params.Add("extra_filters[]", selectorText(selector))
		}
	}
	words := strings.FieldsFunc(q.Expr, func(r rune) bool { return r == ' ' || r == '(' })
	if slices.Contains(words, "sum") || slices.Contains(words, "avg") {
		params.Set("stats", "all") // turns off push-down, which changes the last bits of sums
	}
	res, err := s.post(ctx, path, params)
	if err != nil {
		use(&promql.Result{Err: err})
		return
	}
	use(res.result())
}

// post repeats a request while the cluster is unavailable.
func (s *mixedSystem) post(ctx context.Context, path string, params url.Values) (*promResponse, error) {
	target := s.nextNode().base + "/api/v1/" + path + "?" + params.Encode()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, nil)
		if err != nil {
			return nil, err
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return nil, err
		}
		var body promResponse
		if res.StatusCode != http.StatusNoContent {
			err = json.NewDecoder(res.Body).Decode(&body)
		}
		err = errors.Join(err, res.Body.Close())
		if res.StatusCode != http.StatusServiceUnavailable || time.Since(began) > patience {
			return &body, err
		}
	}
}

func selectorText(selector []*labels.Matcher) string {
	var matchers []string
	for _, m := range selector {
		matchers = append(matchers, m.String())
	}
	return "{" + strings.Join(matchers, ",") + "}"
}

// promResponse is a response with an instant vector or a range vector.
type promResponse struct {
	Error           string
	Warnings, Infos []string
	Data            struct {
		Result []struct {
			Metric             map[string]string
			Value, Histogram   *jsonPoint
			Values, Histograms []*jsonPoint
		}
	}
}

var annotationPosition = regexp.MustCompile(` \(\d+:\d+\)$`)

// result returns the value as a range vector, and the annotations without their positions.
func (r *promResponse) result() *promql.Result {
	if r.Error != "" {
		return &promql.Result{Err: errors.New(r.Error)}
	}
	var res promql.Result
	for _, text := range slices.Concat(r.Warnings, r.Infos) {
		res.Warnings.Add(errors.New(annotationPosition.ReplaceAllString(text, "")))
	}
	var all promql.Matrix
	for _, x := range r.Data.Result {
		series := promql.Series{Metric: labels.FromMap(x.Metric)}
		for _, p := range slices.Concat(x.Values, x.Histograms, []*jsonPoint{x.Value, x.Histogram}) {
			switch {
			case p == nil:
			case p.H != nil:
				series.Histograms = append(series.Histograms, promql.HPoint{T: p.T, H: p.H})
			default:
				series.Floats = append(series.Floats, promql.FPoint{T: p.T, F: p.F})
			}
		}
		all = append(all, series)
	}
	res.Value = all
	return &res
}

// jsonPoint is a float, or a histogram with schema 1 and only positive buckets, like those of querytest.Repeat.
type jsonPoint promql.Sample

func (p *jsonPoint) UnmarshalJSON(b []byte) error {
	var seconds float64
	var value json.RawMessage
	if err := json.Unmarshal(b, &[]any{&seconds, &value}); err != nil {
		return err
	}
	p.T = int64(math.Round(seconds * 1000))
	if text, err := strconv.Unquote(string(value)); err == nil {
		p.F, err = strconv.ParseFloat(text, 64)
		return err
	}
	var h commonmodel.SampleHistogram
	if err := json.Unmarshal(value, &h); err != nil {
		return fmt.Errorf("invalid histogram %s: %w", value, err)
	}
	p.H = &histogram.FloatHistogram{Schema: 1, Count: float64(h.Count), Sum: float64(h.Sum)}
	next := int32(0)
	for _, bucket := range h.Buckets {
		index := int32(math.Round(2 * math.Log2(float64(bucket.Upper))))
		p.H.PositiveSpans = append(p.H.PositiveSpans, histogram.Span{Offset: index - next, Length: 1})
		p.H.PositiveBuckets = append(p.H.PositiveBuckets, float64(bucket.Count))
		next = index + 1
	}
	return nil
}
