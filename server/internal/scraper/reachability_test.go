package scraper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// dialNode is a node whose connections the test controls. It implements topology.Lease, with at most one witness.
type dialNode struct {
	topology.SoleLease
	*reachability
	witness     *dialNode
	fails       atomic.Bool
	dials       atomic.Int64
	unreachable atomic.Pointer[[]uint64]
}

func newDialNode(witness *dialNode) *dialNode {
	index := &endpointIndex{jobs: map[string]*jobEndpoints{"j": {kept: map[*targetgroup.Group][]endpointTarget{nil: {
		{unit: 1, endpoint: endpoint{url: "http://a/metrics"}},
		{unit: 2, endpoint: endpoint{url: "http://b/metrics", proxy: "a:80"}},
		{unit: 3, endpoint: endpoint{url: "https://a/metrics"}},
		{unit: 4, endpoint: endpoint{url: "http://a/metrics", socket: "/run/a"}},
	}}}}}
	n := &dialNode{witness: witness}
	n.SetUnreachable(nil)
	n.reachability = newReachability(n, func() *endpointIndex { return index }, nil, slog.New(slog.DiscardHandler))
	n.dial = func(context.Context, string) error {
		n.dials.Add(1)
		if n.fails.Load() {
			return errors.New("no such host")
		}
		return nil
	}
	return n
}

func (n *dialNode) SetUnreachable(units []uint64) { n.unreachable.Store(&units) }

func (n *dialNode) AskWitnesses(ctx context.Context, path, query string) ([][]byte, []string) {
	if n.witness == nil {
		return nil, []string{"previous release"}
	}
	_, body := httpjson.NewCallMux([]httpjson.CallHandler{callDial.Handle(n.witness.serveDial)}).Serve(ctx, path, query)
	return [][]byte{body}, nil
}

func TestAddressIsBlockedOnlyIfAnotherNodeConnects(t *testing.T) {
	for name, c := range map[string]struct {
		address                          string
		fails, witnessFails, alone, want bool
	}{
		"broken node":          {address: "a:80", fails: true, want: true},
		"target is down":       {address: "a:80", fails: true, witnessFails: true},
		"target is slow":       {address: "a:80"},
		"no witness responds":  {address: "a:80", fails: true, alone: true},
		"undiscovered address": {address: "c:80", fails: true},
	} {
		n := newDialNode(newDialNode(nil))
		n.fails.Store(c.fails)
		n.witness.fails.Store(c.witnessFails)
		if c.alone {
			n.witness = nil
		}
		require.Equal(t, c.want, n.isBlocked(t.Context(), c.address), name)
	}
}

func TestBlockedAddressIsReportedUntilItEnds(t *testing.T) {
	for name, end := range map[string]func(*dialNode){
		"repaired":       func(n *dialNode) { n.fails.Store(false) },
		"target is down": func(n *dialNode) { n.witness.fails.Store(true) },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newDialNode(newDialNode(nil))
			go n.publish(t.Context())
			go n.recheck(t.Context())
			n.fails.Store(true)
			require.True(t, n.isBlocked(t.Context(), "a:80"))
			time.Sleep(time.Minute + time.Second)
			require.Equal(t, []uint64{1, 2}, *n.unreachable.Load(), name)

			end(n)
			time.Sleep(recheckInterval)
			require.Empty(t, *n.unreachable.Load(), name)
			require.False(t, n.isBlocked(t.Context(), "a:80"), name)
			dials := n.witness.dials.Load()
			require.False(t, n.isBlocked(t.Context(), "a:80"), name)
			require.Equal(t, dials, n.witness.dials.Load(), "the verdict is reused")
		})
	}
}

func TestOnlyFailuresWithoutResponseAreChecked(t *testing.T) {
	s := New(Options{})
	n := newDialNode(nil)
	s.o.Node = topologytest.Node{Name: "n1", Lease: n}
	s.reachability = n.reachability
	target := newTarget("a", "__scheme__", "http", "__address__", "a")
	n.record("a:80", true)
	require.True(t, s.blocksScrape(t.Context(), target, &url.Error{Err: &net.DNSError{}}))
	require.True(t, s.blocksScrape(t.Context(), target, fmt.Errorf("read the body: %w", context.DeadlineExceeded)))
	require.False(t, s.blocksScrape(t.Context(), target, errors.New("server returned HTTP status 500")))
	require.False(t, s.blocksScrape(t.Context(), target, nil))
}

func TestSizesIncludeRejectedTargets(t *testing.T) {
	targets := []*scrapeloop.Target{newTarget("accepted"), newTarget("rejected"), newTarget("unmeasured")}
	for i, target := range targets {
		target.Job = fmt.Sprint(i)
	}
	m := newMemoryBudget(4000)
	m.settle(keyOf(targets[0]), 2300)
	require.ErrorIs(t, m.reserve(keyOf(targets[1]), 200), errNoMemory)
	m.settle(keyOf(targets[1]), 0)
	sizes, capacity := m.sizesByUnit(map[string][]*scrapeloop.Target{"j": slices.Clone(targets)})
	require.Equal(t, map[uint64]int64{unitOf(targets[0].Target): 2300, unitOf(targets[1].Target): 2300}, sizes)
	require.EqualValues(t, 2100, capacity)

	require.NoError(t, m.reserve(keyOf(targets[1]), 50))
	m.settle(keyOf(targets[1]), 50)
	sizes, _ = m.sizesByUnit(map[string][]*scrapeloop.Target{"j": targets})
	require.EqualValues(t, 50, sizes[unitOf(targets[1].Target)])
}
