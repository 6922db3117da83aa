package forward

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// strictReceiver supports only 1.0, and discards a whole request for one old sample, as Prometheus 2 does.
type strictReceiver struct {
	t      *testing.T
	status int
	reason string
	mu     struct {
		sync.Mutex
		newest   map[string]int64 // by metric name
		rejected int              // requests
	}
}

func (r *strictReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	compressed, err := io.ReadAll(req.Body)
	if err != nil || strings.Contains(req.Header.Get("Content-Type"), "v2") {
		return
	}
	body, err := snappy.Decode(nil, compressed)
	assert.NoError(r.t, err)
	var write prompb.WriteRequest
	assert.NoError(r.t, write.Unmarshal(body))
	var samples []sample
	for _, s := range write.Timeseries {
		for _, x := range s.Samples {
			samples = append(samples, sample{s.Labels[0].Value, x.Timestamp})
		}
		for _, x := range s.Histograms {
			samples = append(samples, sample{s.Labels[0].Value, x.Timestamp})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range samples {
		if s.t <= r.mu.newest[s.series] {
			r.mu.rejected++
			http.Error(w, r.reason, r.status)
			return
		}
	}
	for _, s := range samples {
		r.mu.newest[s.series] = max(r.mu.newest[s.series], s.t)
	}
}

// repairFixture forwards one shard, in which rules record the metrics fast and slow.
type repairFixture struct {
	*fixture
	strict    *strictReceiver
	url       string
	forwarder *Forwarder
	metrics   destinationMetrics
	now       int64
	appends   float64
}

func newRepairFixture(t *testing.T, status int, reason string) *repairFixture {
	f := &repairFixture{fixture: newFixture(t), strict: &strictReceiver{t: t, status: status, reason: reason}}
	require.NoError(t, f.db.Close())
	f.dir = t.TempDir()
	f.options.Shards = 1
	f.open()
	f.strict.mu.newest = map[string]int64{}
	server := httptest.NewServer(f.strict)
	t.Cleanup(server.Close)
	f.url = server.URL
	now := time.Now()
	f.now = now.UnixMilli()
	f.forwarder = f.start(Options{
		Node:     topologytest.Node{OnNow: func() time.Time { return now }},
		Recorded: func() map[string]bool { return map[string]bool{"fast": true, "slow": true} },
	}, f.url)
	f.metrics = f.forwarder.metrics.of(f.name)
	f.forward(sample{"warm_up", 0}) // The later samples come from the tail.
	return f
}

// forward stores samples, and waits until they have been sent.
func (f *repairFixture) forward(samples ...sample) {
	f.store(samples...)
	f.awaitSent()
}

// store writes samples with a new value. Their times are seconds from now.
func (f *repairFixture) store(samples ...sample) {
	f.appends++
	var b model.Batch
	for _, s := range samples {
		b.Add(labels.FromStrings("__name__", s.series), time.UnixMilli(f.now+1000*s.t), f.appends)
	}
	res, err := f.db.Append(f.t.Context(), &b)
	require.NoError(f.t, err)
	require.NoError(f.t, res.Err())
}

func (f *repairFixture) awaitSent() {
	end := logEnds(f.db.Tails(), false)[0]
	f.awaitRecords("the delivery", func(r record) bool { return r.Index >= end && len(r.Pending) == 0 })
}

// preload gives the receiver a sample that this worker has not sent.
func (f *repairFixture) preload(s sample) {
	f.strict.mu.Lock()
	defer f.strict.mu.Unlock()
	f.strict.mu.newest[s.series] = f.now + 1000*s.t
}

func (f *repairFixture) requireNewest(samples ...sample) {
	f.t.Helper()
	f.strict.mu.Lock()
	defer f.strict.mu.Unlock()
	for _, s := range samples {
		require.Equal(f.t, f.now+1000*s.t, f.strict.mu.newest[s.series], s.series)
	}
}

func (f *repairFixture) requireNoReport() {
	f.t.Helper()
	require.Zero(f.t, testutil.ToFloat64(f.metrics.rejected))
	require.Empty(f.t, gapsOf(loadRecords(f.db, prefixOf(f.name))))
	require.Empty(f.t, f.forwarder.Problems())
}

//tier:long
func TestRejectedCorrectionsAffectNoOtherSamples(t *testing.T) {
	for reason, status := range map[string]int{
		"out of order sample":            http.StatusBadRequest,
		"duplicate sample for timestamp": http.StatusBadRequest,
		"too old sample":                 http.StatusBadRequest,
		"out of bounds":                  http.StatusBadRequest,
		"conflict":                       http.StatusConflict,
	} {
		t.Run(reason, func(t *testing.T) {
			f := newRepairFixture(t, status, reason)
			// After a restart, the worker does not know what the receiver has.
			f.preload(sample{"fast", -10})
			current := []sample{{"fast", -1}, {"slow", -60}, {"raw", 0}}
			f.forward(append(current, sample{"fast", -7200}, sample{"fast", -20}, sample{"fast", -10})...)
			f.requireNewest(current...)

			// The current result of slow is older than the corrections of fast.
			f.forward(sample{"fast", 60})
			current = []sample{{"fast", 70}, {"slow", 10}, {"raw", 70}}
			f.forward(append(current, sample{"fast", 60}, sample{"fast", 50}, sample{"slow", -7200})...)
			f.requireNewest(current...)
			f.requireNoReport()
			require.Equal(t, 6.0, testutil.ToFloat64(f.metrics.corrections))
		})
	}
}

func TestOtherRejectionsAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		reason   string
		rejected sample
	}{
		"metric of no rule":   {"out of order sample", sample{"job:raw:sum", -10}},
		"new result":          {"out of order sample", sample{"slow", 10}},
		"not for a timestamp": {"series limit exceeded", sample{"slow", -10}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRepairFixture(t, http.StatusBadRequest, c.reason)
			f.preload(sample{c.rejected.series, 60})
			f.forward(sample{"fast", 1})
			f.forward(sample{"fast", 1}, c.rejected)
			require.Equal(t, 1.0, testutil.ToFloat64(f.metrics.rejected))
			require.Len(t, gapsOf(loadRecords(f.db, prefixOf(f.name))), 1)
		})
	}
}

func TestRepairFromStorageRepeatsNoOtherSeries(t *testing.T) {
	for name, c := range map[string]struct {
		late     sample
		rejected int
	}{
		"accepted late sample": {sample{"other", -590}, 0},
		"rejected late sample": {sample{"raw", -590}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRepairFixture(t, http.StatusBadRequest, "out of order sample")
			f.forward(sample{"raw", -600}, sample{"raw", -580}, sample{"raw", -20}, sample{"fast", -20})
			f.forwarder.Apply(nil, labels.EmptyLabels()) // The next worker reads from storage.
			f.forwarder.o.created = time.Time{}          // The clock stands still, so this would otherwise look like a restart.
			f.store(c.late)
			f.store(sample{"fast", -600}, sample{"fast", -590}, sample{"fast", -580}, sample{"fast", -20})
			current := []sample{{"fast", 10}, {"raw", 10}, {"slow", 20}}
			f.store(current...)
			f.addDestination(f.forwarder, f.url)
			f.metrics = f.forwarder.metrics.of(f.name)
			f.awaitSent()

			f.requireNewest(current...)
			require.EqualValues(t, c.rejected, testutil.ToFloat64(f.metrics.rejected))
			require.Len(t, gapsOf(loadRecords(f.db, prefixOf(f.name))), c.rejected)
			require.Equal(t, 4.0, testutil.ToFloat64(f.metrics.corrections))
			if c.rejected == 0 {
				f.requireNewest(c.late)
			}
		})
	}
}

func TestCorrectionsPauseAfterRejection(t *testing.T) {
	for reason, requests := range map[string]int{"out of order sample": 1, "too old sample": 1, "duplicate sample for timestamp": 2} {
		f := newRepairFixture(t, http.StatusBadRequest, reason)
		f.forward(sample{"fast", 1})
		f.forward(sample{"fast", -10})
		if d := (*f.forwarder.destinations.Load())[0]; d.correctionsPaused.Load() != nil {
			d.correctionsPaused.Store(new(time.Now().Add(time.Hour))) // The pause must outlast a slow test.
		}
		f.forward(sample{"fast", -20})
		f.strict.mu.Lock()
		assert.Equal(t, requests, f.strict.mu.rejected, reason)
		f.strict.mu.Unlock()
		require.Equal(t, 2.0, testutil.ToFloat64(f.metrics.corrections))
	}
}

func TestRepairDoesNotWaitForOtherShards(t *testing.T) {
	f := newRepairFixture(t, http.StatusBadRequest, "out of order sample")
	w := &worker{d: (*f.forwarder.destinations.Load())[0]}
	step := w.d.newTransmission(cursor{Since: f.now}, &w.sent)
	require.NoError(t, step.acquire(t.Context()))
	defer step.release()
	add := w.pacedAdd(step, f.now)
	for _, age := range []time.Duration{time.Minute, 3 * time.Hour, time.Hour, 0} {
		b := model.Batch{}
		b.Add(labels.FromStrings("__name__", "fast"), time.UnixMilli(f.now).Add(-age), 1)
		b.ST = []int64{0}
		require.NoError(t, add(t.Context(), &b))
		require.Nil(t, w.window.Load(), age)
	}
}

func TestResultsWithHistogramsAreDivided(t *testing.T) {
	b := &buffer{}
	b.batch.T = []int64{10, 20, 30}
	for _, at := range []int64{40, 40, 50} {
		b.batch.Hist = append(b.batch.Hist, model.HistogramSample{T: at, FH: &histogram.FloatHistogram{}})
	}
	step := &transmission{buffer: b, sent: &sentResults{}, sentUntil: 10}
	step.addResults(nil, model.BatchSeries{To: 3, HTo: 3, ETo: 1}, time.Now())
	require.Equal(t, []model.BatchSeries{{To: 1}}, b.uncertain)
	require.Equal(t, []model.BatchSeries{{From: 1, To: 3, HTo: 1}, {From: 3, To: 3, HFrom: 2, HTo: 3, ETo: 1}}, b.batch.Series)
	require.Equal(t, []model.BatchSeries{{From: 3, To: 3, HFrom: 1, HTo: 2}}, b.corrections)
}

func TestResultAfterFutureSampleIsNew(t *testing.T) {
	var s sentSeries
	s.classify(time.Hour.Milliseconds(), 0, 0)
	require.Equal(t, newResult, s.classify(1000, 0, 1000))
}

func TestInactiveResultsAreForgotten(t *testing.T) {
	var sent sentResults
	for i := range int64(3) {
		sent.put(uint64(i), sentSeries{}, i*(historyAge+1))
	}
	for hash, want := range []bool{false, true, true} {
		_, found := sent.get(uint64(hash))
		require.Equal(t, want, found, hash)
	}
}
