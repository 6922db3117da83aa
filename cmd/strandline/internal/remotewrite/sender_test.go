package remotewrite

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

// received is a request as Prometheus' code decodes it.
type received struct {
	protocol Protocol
	items    []string
	counts   Counts
}

type clientFunc func(*http.Request) (*http.Response, error)

func (f clientFunc) Do(r *http.Request) (*http.Response, error) { return f(r) }

func newTestSender(t *testing.T, o Options, respond func(http.ResponseWriter, received)) *Sender {
	o.URL = "http://receiver.invalid/write"
	o.MinBackoff = time.Microsecond
	o.Client = clientFunc(func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		respond(w, decode(t, r))
		return w.Result(), nil
	})
	return NewSender(o)
}

func decode(t *testing.T, r *http.Request) received {
	compressed, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	body, err := snappy.Decode(nil, compressed)
	require.NoError(t, err)
	var out received
	var scratch labels.ScratchBuilder
	add := func(count *int, ls labels.Labels, at, start int64, value any) {
		*count++
		out.items = append(out.items, fmt.Sprintf("%s %d %d %v", ls.Get("__name__"), at, start, value))
	}
	if !strings.Contains(r.Header.Get("Content-Type"), "v2") {
		out.protocol = V1
		var req prompb.WriteRequest
		require.NoError(t, req.Unmarshal(body))
		for _, s := range req.Timeseries {
			ls := s.ToLabels(&scratch, nil)
			for _, x := range s.Samples {
				add(&out.counts.Samples, ls, x.Timestamp, 0, x.Value)
			}
			for _, x := range s.Histograms {
				add(&out.counts.Histograms, ls, x.Timestamp, 0, "histogram")
			}
			for _, x := range s.Exemplars {
				add(&out.counts.Exemplars, ls, x.Timestamp, 0, x.Labels[0].Value)
			}
		}
		return out
	}
	var req writev2.Request
	require.NoError(t, req.Unmarshal(body))
	require.Empty(t, req.Symbols[0], "the first symbol")
	for _, s := range req.Timeseries {
		ls, err := s.ToLabels(&scratch, req.Symbols)
		require.NoError(t, err)
		for _, x := range s.Samples {
			add(&out.counts.Samples, ls, x.Timestamp, x.StartTimestamp, x.Value)
		}
		for _, x := range s.Histograms {
			add(&out.counts.Histograms, ls, x.Timestamp, x.StartTimestamp, "histogram")
		}
		for _, x := range s.Exemplars {
			add(&out.counts.Exemplars, ls, x.Timestamp, 0, req.Symbols[x.LabelsRefs[1]])
		}
	}
	return out
}

func confirm(w http.ResponseWriter, c Counts) {
	w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", strconv.Itoa(c.Samples))
	w.Header().Set("X-Prometheus-Remote-Write-Histograms-Written", strconv.Itoa(c.Histograms))
	w.Header().Set("X-Prometheus-Remote-Write-Exemplars-Written", strconv.Itoa(c.Exemplars))
}

func testBatch() *model.Batch {
	key := func(name, value string) []byte { return model.AppendKeyLabel(nil, name, value) }
	return &model.Batch{
		Series:    []model.BatchSeries{{Key: key("__name__", "a"), To: 3, ETo: 1}, {Key: key("__name__", "b"), HTo: 1}},
		T:         []int64{10, 20, 30},
		V:         []float64{1, math.Copysign(0, -1), 3},
		ST:        []int64{0, 5, 0},
		Hist:      []model.HistogramSample{{T: 40, ST: 6, H: tsdbutil.GenerateTestHistogram(1)}},
		Exemplars: []model.Exemplar{{T: 30, Value: 1, Labels: key("trace", "x")}},
	}
}

func itemsV1() []string {
	return []string{"a 10 0 1", "a 20 0 -0", "a 30 0 3", "a 30 0 x", "b 40 0 histogram"}
}

func TestRequestsPreserveOrderAndContents(t *testing.T) {
	for limit := 1; limit <= 6; limit++ {
		var stored []string
		s := newTestSender(t, Options{MaxSamples: limit}, func(w http.ResponseWriter, r received) {
			require.LessOrEqual(t, len(r.items), limit)
			stored = append(stored, r.items...)
			confirm(w, r.counts)
		})
		result, err := s.Send(t.Context(), testBatch())
		require.NoError(t, err)
		require.Equal(t, Result{Written: Counts{3, 1, 1}}, result)
		require.Equal(t, []string{"a 10 0 1", "a 20 5 -0", "a 30 0 3", "a 30 0 x", "b 40 6 histogram"}, stored)
	}
}

func TestFloatsAndHistogramsAreSeparateSeries(t *testing.T) {
	b := testBatch()
	series := []model.BatchSeries{{To: 3, HTo: 1, ETo: 1}}
	var got []model.BatchSeries
	for r := range new(request).split(&request{batch: b, series: series}, 100) {
		got = append(got, r.series...)
	}
	require.Equal(t, []model.BatchSeries{{To: 3}, {From: 3, To: 3, HTo: 1, ETo: 1}}, got)
}

func TestFallbackToV1(t *testing.T) {
	for _, status := range []int{http.StatusNoContent, http.StatusBadRequest, http.StatusUnsupportedMediaType} {
		var stored []string
		requestsV2 := 0
		s := newTestSender(t, Options{MaxSamples: 2}, func(w http.ResponseWriter, r received) {
			if r.protocol == V2 {
				requestsV2++
				w.WriteHeader(status)
				return
			}
			stored = append(stored, r.items...)
		})
		result, err := s.Send(t.Context(), testBatch())
		require.NoError(t, err)
		require.Equal(t, itemsV1(), stored, "after status %d", status)
		require.Equal(t, Result{Written: Counts{3, 1, 1}, Unconfirmed: 4, StartTimestamps: 2}, result)
		require.Equal(t, 1, requestsV2, "the result of the negotiation must be reused")
	}
}

func TestRejectedV1RequestIsRepeatedInV2(t *testing.T) {
	for supportsV2, want := range map[bool]Counts{true: {Samples: 1}, false: {3, 1, 1}} {
		s := newTestSender(t, Options{Protocol: V1}, func(w http.ResponseWriter, r received) {
			if r.protocol == V2 && !supportsV2 {
				return // as if the request were empty
			}
			if r.protocol == V2 {
				confirm(w, Counts{2, 1, 1})
			}
			http.Error(w, "out of order sample", http.StatusBadRequest)
		})
		result, err := s.Send(t.Context(), testBatch())
		require.NoError(t, err)
		require.Equal(t, want, result.Rejected)
		require.Contains(t, result.Reason, "out of order sample")
	}
}

func TestRetriesAndSmallerRequests(t *testing.T) {
	var stored []string
	failures := []int{http.StatusServiceUnavailable, http.StatusTooManyRequests, http.StatusUnauthorized}
	s := newTestSender(t, Options{Protocol: V1, RetryAll: true}, func(w http.ResponseWriter, r received) {
		switch {
		case len(failures) > 0:
			w.WriteHeader(failures[0])
			failures = failures[1:]
		case len(r.items) > 2:
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		default:
			stored = append(stored, r.items...)
		}
	})
	_, err := s.Send(t.Context(), testBatch())
	require.NoError(t, err)
	require.Equal(t, itemsV1(), stored)
}

func TestPermanentErrors(t *testing.T) {
	s := newTestSender(t, Options{}, func(w http.ResponseWriter, _ received) { w.WriteHeader(http.StatusUnauthorized) })
	_, err := s.Send(t.Context(), testBatch())
	require.Equal(t, http.StatusUnauthorized, client.StatusOf(err), "status of %v", err)

	s = newTestSender(t, Options{}, func(w http.ResponseWriter, _ received) { fmt.Fprint(w, "<html>Sign in</html>") })
	_, err = s.Send(t.Context(), testBatch())
	require.ErrorIs(t, err, ErrNotReceiver)
}
