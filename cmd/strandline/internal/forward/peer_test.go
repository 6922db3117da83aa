package forward

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// peerEndpoint returns a peer that adds its samples to those of the fixture's receiver.
func (f *fixture) peerEndpoint() Endpoint {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		compressed, err := io.ReadAll(req.Body)
		if err != nil { // The sender was canceled.
			return
		}
		body, err := snappy.Decode(nil, compressed)
		assert.NoError(f.t, err)
		var write writev2.Request
		assert.NoError(f.t, write.Unmarshal(body))
		r := f.receiver
		r.mu.Lock()
		defer r.mu.Unlock()
		before := len(r.mu.samples)
		for _, s := range write.Timeseries {
			ls, err := s.ToLabels(new(labels.ScratchBuilder), write.Symbols)
			assert.NoError(f.t, err)
			for _, x := range s.Samples {
				r.mu.samples = append(r.mu.samples, sample{ls.String(), x.Timestamp})
			}
		}
		w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", fmt.Sprint(len(r.mu.samples)-before))
	}))
	f.t.Cleanup(server.Close)
	u, err := url.Parse(server.URL)
	require.NoError(f.t, err)
	return PeerEndpoint(u, server.Client())
}

// TestPeerGetsSamplesOfInterruptedSteps imitates elections of the metadata leader between a read and its request.
func TestPeerGetsSamplesOfInterruptedSteps(t *testing.T) {
	f := newFixture(t)
	endpoint := f.peerEndpoint()
	var failures atomic.Int32
	forwarder := f.newForwarder(Options{
		Role: func() Role { return Role{Peer: "peer"} },
		Node: topologytest.Node{OnSyncMetadata: func(context.Context) error {
			if failures.Add(-1) >= 0 {
				return model.ErrUnavailable
			}
			return nil
		}},
	})
	forwarder.Apply([]Endpoint{endpoint}, labels.EmptyLabels())
	start := time.Now().Add(-time.Hour)
	for i := range int32(6) {
		failures.Store(i)
		f.write(start.Add(time.Duration(i) * time.Minute))
		f.awaitDelivery()
	}
}

// TestPeerGetsNothingFromALaggingReplica covers the cursors whose entries a later step would not send or correct.
func TestPeerGetsNothingFromALaggingReplica(t *testing.T) {
	for name, role := range map[string]Role{
		"after a demotion": {Peer: "peer", Passive: true, Demotions: 1},
		"after a deletion": {Peer: "peer", Deletions: 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			endpoint := f.peerEndpoint()
			now := time.Now()
			f.write(now)
			pending := []model.TimeRange{{MinT: now.UnixMilli(), MaxT: now.UnixMilli()}}
			saved := cursor{Pending: pending, Peer: role.Peer, Demotions: role.Demotions, Deletions: role.Deletions}
			var change model.RecordChange
			for i := range f.options.Shards {
				putRecord(&change, prefixOf(PeerName), i, record{cursor: saved, Saved: now.UnixMilli()})
			}
			require.NoError(t, f.db.ChangeRecords(t.Context(), &change))

			var attempts atomic.Int32
			var isCurrent atomic.Bool
			f.newForwarder(Options{
				Role: func() Role { return role },
				Node: topologytest.Node{OnSync: func(context.Context, topology.Freshness) error {
					attempts.Add(1)
					if !isCurrent.Load() {
						return model.ErrUnavailable
					}
					return nil
				}},
			}).Apply([]Endpoint{endpoint}, labels.EmptyLabels())
			f.await("several steps", func() bool { return attempts.Load() > 10 })
			require.Empty(t, f.receiver.received())
			isCurrent.Store(true)
			f.awaitDelivery()
		})
	}
}

func TestQueuedDeletionDefersOnlyItsSamples(t *testing.T) {
	f := newFixture(t)
	f.name = PeerName
	endpoints := []Endpoint{f.peerEndpoint()}
	firstSeries := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "i", "0")}}
	queue := []api.Deletion{{Selectors: firstSeries, MaxT: math.MaxInt64}}
	var sent atomic.Uint64
	o := Options{
		Role:            func() Role { return Role{Peer: "peer", Deletions: 1, SentDeletions: sent.Load()} },
		QueuedDeletions: func() ([]api.Deletion, error) { return queue[sent.Load():], nil },
	}
	f.write(ago(time.Minute))
	covered := f.written[0]
	f.written = f.written[1:]
	forwarder := f.newForwarder(o)
	forwarder.Apply(endpoints, labels.EmptyLabels())
	f.awaitDelivery()
	f.awaitRecords("an advanced cursor", func(r record) bool { return r.Peer != "" && r.Since > covered.t && len(r.Pending) == 0 })
	forwarder.Close()
	require.NotContains(t, f.receiver.received(), covered)
	require.LessOrEqual(t, ReadPeerProgress(f.db, f.options.Shards, o.Role()).Until, covered.t)

	sent.Store(1)
	f.written = []sample{covered}
	f.newForwarder(o).Apply(endpoints, labels.EmptyLabels())
	f.awaitDelivery()
}

func TestPromotedSideForwardsAfterTheFormerPrimary(t *testing.T) {
	for _, ending := range []string{"backlog", "timeout"} {
		t.Run(ending, func(t *testing.T) {
			f := newFixture(t)
			began := time.Now()
			var elapsed, calls atomic.Int64
			var role atomic.Pointer[Role]
			role.Store(&Role{Passive: true})
			f.start(Options{
				Node: topologytest.Node{OnNow: func() time.Time { return began.Add(time.Duration(elapsed.Load())) }},
				Role: func() Role {
					calls.Add(1)
					return *role.Load()
				},
				PeerDelivered: func() Delivered { return Delivered{prefixOf(f.name): began.UnixMilli()} },
			}, f.receiver.url)
			role.Store(&Role{AwaitsBacklog: true})
			f.write(began.Add(time.Second))
			f.awaitRecords("a takeover", func(r record) bool { return !r.Skipped && r.TookOver == began.UnixMilli() })
			calls.Store(0)
			f.await("several steps", func() bool { return calls.Load() > 100 })
			require.Empty(t, f.receiver.received())

			f.write(began.Add(-time.Second))
			if ending == "backlog" {
				role.Store(&Role{})
			} else {
				elapsed.Store(int64(time.Minute))
			}
			f.awaitDelivery()
		})
	}
}

func TestBacklogIsRetriedWhileThePeerStoresOtherLanes(t *testing.T) {
	d := &destination{Endpoint: newFixture(t).peerEndpoint(), o: &Options{Role: func() Role { return Role{Passive: true} }}}
	var lane model.Batch
	lane.Add(labels.FromStrings("__name__", "m"), time.Now(), 1)
	options := remotewrite.Options{URL: d.Config.URL.String(), Client: d.peer, Exact: true}
	other := remotewrite.NewSender(options)

	const missedTurns = 3
	attempts := 0
	options.Patience = -1 // Each Send makes one attempt.
	options.Prepare = func(*http.Request) error {
		attempts++
		if attempts <= missedTurns {
			_, err := d.send(t.Context(), other, &lane)
			require.NoError(t, err)
		}
		return model.ErrUnavailable
	}
	_, err := d.send(t.Context(), remotewrite.NewSender(options), &lane)
	require.ErrorIs(t, err, model.ErrUnavailable)
	require.Equal(t, missedTurns+1, attempts)
}

func TestShardThatCannotBeSavedIsNotBehind(t *testing.T) {
	f := newFixture(t)
	var change model.RecordChange
	putRecord(&change, prefixOf(PeerName), 0, record{cursor: cursor{Peer: "peer", Since: 10_000}, Saved: 13_000})
	putRecord(&change, prefixOf(PeerName), 1, record{cursor: cursor{Peer: "peer", Since: 499_000}, Saved: 500_000})
	require.NoError(t, f.db.ChangeRecords(t.Context(), &change))
	progress := ReadPeerProgress(f.db, 2, Role{Peer: "peer"})
	require.EqualValues(t, 10_000, progress.Until)
	require.EqualValues(t, 3_000, progress.Behind)
}

func TestPeerIsIncompleteUntilAResendIsDelivered(t *testing.T) {
	const now = 900_000
	gap := model.TimeRange{MinT: 10_000, MaxT: 50_000}
	f := newFixture(t)
	progress := func() PeerProgress { return ReadPeerProgress(f.db, 1, Role{Peer: "peer"}) }
	load := func() record { return loadRecords(f.db, prefixOf(PeerName))[0] }
	save := func(c cursor) {
		var change model.RecordChange
		putRecord(&change, prefixOf(PeerName), 0, record{cursor: c, Saved: now, rev: load().rev})
		require.NoError(t, f.db.ChangeRecords(t.Context(), &change))
	}
	current := cursor{Peer: "peer", Since: now, Gaps: []model.TimeRange{gap}}
	o := &Options{Shards: f.db.Tails(), Store: f.db, Node: topology.Standalone{}}
	for name, resend := range map[string]func(){
		"gaps":   func() { save(current.withGapsPending()) },
		"period": func() { save(current.withPeriodPending(gap)) },
		"ranges": func() { require.NoError(t, ResendToPeer(t.Context(), o, []model.TimeRange{gap})) },
	} {
		save(current)
		resend()
		require.Equal(t, gap.MinT, progress().Until, name)
		require.Equal(t, now-gap.MinT, progress().Behind, name)
		save(load().withoutBefore(30_000).updateSince(now))
		require.EqualValues(t, 30_000, progress().Until, name)
		save(load().withoutUpTo(gap.MaxT).updateSince(now))
		require.EqualValues(t, now, progress().Until, name)
	}
}

// A worker may have sent the ranges of its saved cursor already, and the peer may have deleted them since.
func TestResendRestartsWorkerWithSameSavedRanges(t *testing.T) {
	ranges := []model.TimeRange{{MinT: 10_000, MaxT: 50_000}}
	f := newFixture(t)
	var change model.RecordChange
	putRecord(&change, prefixOf(PeerName), 0, record{cursor: cursor{Peer: "peer", Pending: ranges}, Owner: "n1"})
	require.NoError(t, f.db.ChangeRecords(t.Context(), &change))
	o := &Options{Shards: f.db.Tails(), Store: f.db, Node: topology.Standalone{}}
	require.NoError(t, ResendToDemotedPeer(t.Context(), o, ranges))
	require.Equal(t, "n1", loadRecords(f.db, prefixOf(PeerName))[0].Owner)
	require.NoError(t, ResendToPeer(t.Context(), o, ranges))
	require.Empty(t, loadRecords(f.db, prefixOf(PeerName))[0].Owner)
}
