package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang/snappy"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v2"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

const testSeries = 20

type sample struct {
	series string
	t      int64
}

// testReceiver supports only remote write 1.0.
type testReceiver struct {
	url     string
	status  atomic.Int32 // of all responses; 0 stores the samples
	failed  atomic.Int32
	invalid atomic.Pointer[string] // if it is set, requests with samples are rejected with this text
	history atomic.Int32           // requests that are marked as an import
	id      atomic.Pointer[string] // if it is set, the receiver responds as a Strandline server
	mu      struct {
		sync.Mutex
		samples []sample // in the order of arrival
	}
}

func newTestReceiver(t *testing.T) *testReceiver {
	r := &testReceiver{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		compressed, err := io.ReadAll(req.Body)
		if err != nil { // the sender was canceled
			return
		}
		if status := r.status.Load(); status != 0 {
			r.failed.Add(1)
			http.Error(w, "test failure", int(status))
			return
		}
		if text := r.invalid.Load(); text != nil && len(compressed) > 1 {
			http.Error(w, *text, http.StatusBadRequest)
			return
		}
		if id := r.id.Load(); id != nil {
			w.Header().Set(ingest.HeaderForwardsTo, *id)
		}
		if req.Header.Get(model.HeaderHistory) != "" {
			r.history.Add(1)
		}
		body, err := snappy.Decode(nil, compressed)
		assert.NoError(t, err)
		var write prompb.WriteRequest
		assert.NoError(t, write.Unmarshal(body))
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, s := range write.Timeseries {
			for _, x := range s.Samples {
				r.mu.samples = append(r.mu.samples, sample{s.ToLabels(new(labels.ScratchBuilder), nil).String(), x.Timestamp})
			}
		}
	}))
	t.Cleanup(server.Close)
	r.url = server.URL
	return r
}

func (r *testReceiver) received() []sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.mu.samples)
}

// testNode is a node whose replicas are the shards of a shared engine.
type testNode struct {
	engine.Tails
	leads bool
}

func (n testNode) Leads(int) bool { return n.leads }

// crashableStore discards a node's changes after it has crashed.
type crashableStore struct {
	Store
	crashed atomic.Bool
}

func (s *crashableStore) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	if s.crashed.Load() {
		return model.ErrUnavailable
	}
	return s.Store.ChangeRecords(ctx, c)
}

type fixture struct {
	t        *testing.T
	dir      string
	options  engine.Options
	db       *engine.DB
	receiver *testReceiver
	written  []sample
	name     string // of the destination
	headers  map[string]string
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, dir: t.TempDir(), receiver: newTestReceiver(t), name: "test"}
	f.options = engine.Options{Shards: 2, MinFreeBytes: -1, Retention: -1}
	f.open()
	t.Cleanup(func() { assert.NoError(t, f.db.Close()) })
	return f
}

func (f *fixture) open() {
	db, err := engine.Open(f.dir, &f.options)
	require.NoError(f.t, err)
	f.db = db
}

// start starts a Forwarder, and waits until every shard has a cursor.
func (f *fixture) start(o Options, url string) *Forwarder {
	forwarder := f.newForwarder(o)
	forwarder.Apply(nil, labels.EmptyLabels()) // the samples that exist by now are history
	f.addDestination(forwarder, url)
	f.awaitRecords("a cursor", func(r record) bool { return r.exists() })
	return forwarder
}

func (f *fixture) newForwarder(o Options) *Forwarder {
	if o.Shards == nil {
		o.Shards = f.db.Tails()
	}
	if o.Store == nil {
		o.Store = f.db
	}
	o.Logger = slog.New(slog.NewTextHandler(f.t.Output(), nil))
	o.tick = cmp.Or(o.tick, 10*time.Millisecond)
	forwarder := New(o)
	f.t.Cleanup(forwarder.Close)
	return forwarder
}

func (f *fixture) addDestination(forwarder *Forwarder, url string) {
	var c config.RemoteWriteConfig
	require.NoError(f.t, yaml.UnmarshalStrict(fmt.Appendf(nil, "{url: %q, metadata_config: {send: false}, queue_config: {min_backoff: 1ms, max_backoff: 10ms}}", url), &c))
	c.Headers = f.headers
	forwarder.Apply([]Endpoint{{Name: f.name, Contents: url, Config: &c}}, labels.EmptyLabels())
}

func parseRules(t *testing.T, text string) (rules []*relabel.Config) {
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), &rules))
	for _, r := range rules {
		require.NoError(t, r.Validate(commonmodel.UTF8Validation))
	}
	return rules
}

func (f *fixture) await(what string, condition func() bool) {
	f.t.Helper()
	require.Eventually(f.t, condition, time.Minute, 5*time.Millisecond, what)
}

func (f *fixture) awaitRecords(what string, condition func(record) bool) {
	f.t.Helper()
	f.await(what+" for every shard", func() bool {
		records := loadRecords(f.db, prefixOf(f.name))
		for i := range f.db.Tails().Layout().Shards {
			if !condition(records[i]) {
				return false
			}
		}
		return true
	})
}

// write writes one sample per series at each time.
func (f *fixture) write(times ...time.Time) { f.writeWith(f.t.Context(), times...) }

func (f *fixture) writeWith(ctx context.Context, times ...time.Time) {
	var b model.Batch
	for _, at := range times {
		for i := range testSeries {
			ls := labels.FromStrings("__name__", "m", "i", fmt.Sprint(i))
			b.Add(ls, at, 1)
			f.written = append(f.written, sample{ls.String(), at.UnixMilli()})
		}
	}
	res, err := f.db.Append(ctx, &b)
	require.NoError(f.t, err)
	require.NoError(f.t, res.Err())
}

func (f *fixture) awaitDelivery() {
	f.t.Helper()
	f.await("the delivery of all samples", func() bool {
		received := map[sample]bool{}
		for _, s := range f.receiver.received() {
			received[s] = true
		}
		return !slices.ContainsFunc(f.written, func(s sample) bool { return !received[s] })
	})
}

func ago(d time.Duration) time.Time { return time.Now().Add(-d) }

func TestNewAndLateSamplesAreSentOnce(t *testing.T) {
	f := newFixture(t)
	f.write(ago(time.Hour))
	f.written = nil
	forwarder := f.start(Options{}, f.receiver.url)
	f.write(time.Now(), ago(2*time.Hour), ago(30*24*time.Hour))
	require.NoError(t, f.db.Flush(t.Context()))
	f.awaitDelivery()
	forwarder.Close()
	require.ElementsMatch(t, f.written, f.receiver.received())
}

func TestOutageWithCompactionAndRestart(t *testing.T) {
	for _, status := range []int32{http.StatusServiceUnavailable, http.StatusUnauthorized} {
		f := newFixture(t)
		// The receiver that recovers is another one, so that it cannot accept a request that Close has abandoned.
		failing := newTestReceiver(t)
		failing.status.Store(status)
		forwarder := f.start(Options{MemoryBytes: 1}, failing.url)
		for day := 3; day > 0; day-- {
			var times []time.Time
			for hour := range 24 {
				times = append(times, ago(time.Duration(24*day-hour)*time.Hour))
			}
			f.write(times...)
			require.NoError(t, f.db.Flush(t.Context()))
			require.NoError(t, f.db.Maintain(t.Context()))
		}
		f.write(ago(200 * 24 * time.Hour))
		f.await("a failed request", func() bool { return failing.failed.Load() > 0 })
		forwarder.Close()
		require.NoError(t, f.db.Flush(t.Context()))
		require.NoError(t, f.db.Close())

		f.open()
		f.start(Options{}, f.receiver.url)
		f.awaitDelivery()
		newest := map[string]int64{}
		seen := map[sample]bool{}
		for _, s := range f.receiver.received() {
			require.True(t, seen[s] || s.t > newest[s.series], "%v arrived out of order", s)
			newest[s.series] = max(newest[s.series], s.t)
			seen[s] = true
		}
	}
}

func TestSplitDuringOutage(t *testing.T) {
	f := newFixture(t)
	f.receiver.status.Store(http.StatusServiceUnavailable)
	forwarder := f.start(Options{}, f.receiver.url)
	f.write(ago(time.Minute))
	forwarder.Close()
	f.write(ago(2 * time.Minute))
	require.NoError(t, f.db.Split(t.Context(), 5)) // shard 4 is the second child of shard 0
	f.await("the splits", func() bool { return f.db.SplitStatus().Shards == 5 && !f.db.ApplyingSplit() })
	f.write(ago(3 * time.Minute))
	f.receiver.status.Store(0)
	f.start(Options{}, f.receiver.url)
	f.awaitDelivery()
}

func TestAnotherReplicaContinues(t *testing.T) {
	for _, failure := range []string{"crash", "unreachable receiver"} {
		t.Run(failure, func(t *testing.T) {
			f := newFixture(t)
			unreachable := newTestReceiver(t)
			unreachable.status.Store(http.StatusBadGateway)
			store := &crashableStore{Store: f.db}
			leader := f.start(Options{Node: topologytest.Node{Name: "n1"}, Shards: testNode{f.db.Tails(), true}, Store: store}, unreachable.url)
			f.write(time.Now(), ago(time.Hour))
			if failure == "crash" {
				store.crashed.Store(true)
				leader.Close()
			}
			f.start(Options{Node: topologytest.Node{Name: "n2"}, Shards: testNode{f.db.Tails(), false}}, f.receiver.url)
			f.awaitDelivery()
		})
	}
}

func TestShardWaitsForTheSlowestOne(t *testing.T) {
	f := newFixture(t)
	now := time.Now().UnixMilli()
	d := &destination{o: &Options{Node: topologytest.Node{OnNow: time.Now}, tick: time.Second}}
	d.o.ensureDefaults()
	d.slowest.Store(now - 2*maxSkew)
	w := &worker{d: d, tail: f.db.Tails().Open(0, 1<<10)}
	defer w.tail.Close()
	pause, err := w.step(t.Context()) // it has no buffers, so it would block if it tried to send
	require.NoError(t, err)
	require.Equal(t, time.Second, pause)
}

func TestOwnMetricsThatMixWithTheReceiversAreReported(t *testing.T) {
	target := labels.FromStrings("instance", "0.0.0.0:9595", "job", "strandline")
	rename := parseRules(t, "[{source_labels: [job], regex: strandline, target_label: job, replacement: primary}]")
	require.False(t, newRelabeler(labels.EmptyLabels(), rename, 0).sendsUnchanged(target), "with another job")
	require.False(t, newRelabeler(labels.FromStrings("region", "eu"), nil, 0).sendsUnchanged(target), "with an external label")

	f := newFixture(t)
	forwarder := f.start(Options{OwnTarget: target}, f.receiver.url)
	require.Empty(t, forwarder.Problems(), "before the receiver is known to be a Strandline server")
	require.NoError(t, forwarder.o.Guard.learn(t.Context(), prefixOf("test"), "standby", false))
	require.Contains(t, forwarder.Problems()[0].Text(), "own metrics")
}

func TestUnusedCursorsAreRemoved(t *testing.T) {
	f := newFixture(t)
	f.start(Options{}, f.receiver.url).Close()
	require.Empty(t, New(Options{Store: f.db}).unusedRecords().Changes)
	later := func() time.Time { return time.Now().Add(keepUnused + time.Minute) }
	require.Len(t, New(Options{Store: f.db, Node: topologytest.Node{OnNow: later}}).unusedRecords().Changes, 2)
}

func TestLoopGuard(t *testing.T) {
	const prefix = destinationPrefix + "test/"
	_, err := new(LoopGuard).CheckForwarded(t.Context(), "sender")
	require.ErrorIs(t, err, ingest.ErrForwardingUnchecked, "before the configuration is known")

	guards := make([]*LoopGuard, 3)
	for i := range guards {
		guards[i] = &LoopGuard{}
		guards[i].config.Store(&loopConfig{store: newFixture(t).db, prefixes: []string{prefix}})
		guards[i].id.Store(new(fmt.Sprint("id", i)))
	}
	send := func(from, to int) error {
		ids, err := guards[from].forwardedBy(t.Context(), prefix)
		require.NoError(t, err)
		chain, err := guards[to].CheckForwarded(t.Context(), ids)
		require.NoError(t, guards[from].learn(t.Context(), prefix, chain, errors.Is(err, ingest.ErrForwardingLoop)))
		return err
	}
	require.ErrorIs(t, send(0, 0), ingest.ErrForwardingLoop)
	require.ErrorIs(t, send(1, 2), errUnknownReceiver)
	require.NoError(t, send(1, 2))
	require.ErrorIs(t, send(0, 1), errUnknownReceiver)
	require.NoError(t, send(0, 1))
	require.ErrorIs(t, send(2, 0), ingest.ErrForwardingLoop, "a cycle of three")
	require.NoError(t, send(0, 1), "the established direction")

	require.NoError(t, guards[1].learn(t.Context(), prefix, "id0", false)) // as if 0 and 1 had started concurrently
	require.ErrorIs(t, send(0, 1), ingest.ErrForwardingLoop)
	require.ErrorIs(t, send(1, 0), ingest.ErrForwardingLoop)
	require.NoError(t, send(0, 1), "after the higher ID has yielded")
	require.ErrorIs(t, send(1, 0), ingest.ErrForwardingLoop)
}
