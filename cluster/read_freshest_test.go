package cluster

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// missChanges deletes series 1 and writes new samples through n4, while the node is disconnected from the other
// replicas. With restart, the node is flushed and down in the meantime, so it has no Raft log to replay.
func (c *trio) missChanges(name string, restart bool) (others []string) {
	c.t.Helper()
	c.delete("n4", "1", 0, 0) // the first delete needs all nodes, to raise the feature level
	c.flush(name)
	if restart {
		c.stop(name)
	}
	others = peers.Without([]string{"n1", "n2", "n3"}, name)
	for _, other := range others {
		c.net.part(c.peers[name], c.peers[other], true)
	}
	c.await("a write", func() error { return c.write("n4", 20, 10) })
	c.delete("n4", "1", math.MinInt64, math.MaxInt64)
	for _, other := range others {
		c.check(other)
	}
	return others
}

// awaitOutdated waits until n4 is connected to a node whose replicas are not current, while the others and the
// metadata on n4 are.
func (c *trio) awaitOutdated(name string) {
	c.t.Helper()
	n := c.nodes["n4"].node
	c.await("outdated replicas on "+name, func() error {
		if _, err := n.hello(c.ctx, name); err != nil {
			return err
		}
		if age := n.Staleness(); age > n.opts.livenessTimeout() {
			return fmt.Errorf("the metadata on n4 is %v old", age)
		}
		for _, holder := range []string{"n1", "n2", "n3"} {
			for s := range uint64(n.replicas.Len()) {
				g := c.nodes[holder].node.groups.get(s)
				if age := g.Staleness(g.node.ageClock.Now()); (age <= n.opts.livenessTimeout()) == (holder == name) {
					return fmt.Errorf("%s on %s is %v old", g.name(), holder, age)
				}
			}
		}
		return nil
	})
}

//tier:long
func TestStaleReadsPreferCurrentReplicas(t *testing.T) {
	for _, name := range []string{"n1", "n2", "n3"} {
		for _, restart := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/restart=%v", name, restart), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					c := newQuartet(t, Options{}, 20)
					c.missChanges(name, restart)
					if restart {
						c.start(name)
					}
					c.awaitOutdated(name)
					c.checkRead("n4", Wanted{})
					c.checkRead("n4", Wanted{Partial: true})
					c.checkStaleReads("n4", name)
				})
			})
		}
	}
}

// checkStaleReads checks labels, push-down, change tracking and feeds on a node after missChanges.
func (c *trio) checkStaleReads(reader, outdated string) {
	t, n := c.t, c.nodes[reader].node
	ctx, age, err := n.Sync(t.Context(), Wanted{})
	if err != nil || age < 0 || age > n.opts.livenessTimeout() {
		t.Fatalf("staleness %v, error %v", age, err)
	}
	if p, _ := n.reads.ReadOf(ctx); p.Sources() == nil || slices.ContainsFunc(p.Sources(), func(at reads.Source) bool { return at.Node == outdated }) {
		t.Errorf("changes are tracked on %v", p.Sources())
	}
	recent := &model.SelectRequest{MinT: 25_000, MaxT: math.MaxInt64}
	want := []string{"0", "2", "3", "4", "5", "6", "7", "8", "9"}
	if got, err := n.Reader().LabelValues(ctx, "s", recent); err != nil || !slices.Equal(got, want) {
		t.Errorf("label values %v, error %v", got, err)
	}
	engines := c.working()
	got, _, err := c.ask(engines[reader], reader, Wanted{}, "sum(count_over_time(m[1m]))", 30)
	exact, _, exactErr := c.ask(engines[reader], reader, Wanted{Level: Linearizable}, "sum(count_over_time(m[1m]))", 30)
	if err := errors.Join(err, exactErr); err != nil || got != exact {
		t.Errorf("push-down returned %s, want %s; error %v", got, exact, err)
	}
	f := c.keep(n)
	defer f.feed.Close()
	sel, err := model.Select(t.Context(), n.FeedReader(), &model.SelectRequest{MinT: recent.MinT, MaxT: recent.MaxT, Matchers: f.req.Matchers})
	if err != nil {
		t.Fatal(err)
	}
	defer sel.Close()
	if len(sel.Series) != len(want) {
		t.Errorf("the feed's reader returned %d series, want %d", len(sel.Series), len(want))
	}
	if from := n.servers(); slices.Contains(from, outdated) {
		t.Errorf("the feed comes from %v", from)
	}
}

//tier:long
func TestFailoverPrefersCurrentReplica(t *testing.T) {
	for _, name := range []string{"n1", "n2", "n3"} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newQuartet(t, Options{}, 20)
				others := c.missChanges(name, true)
				c.start(name)
				c.awaitOutdated(name)
				n := c.nodes["n4"].node
				for _, lax := range []bool{false, true} {
					for _, failed := range others {
						ctx, _, err := n.Sync(t.Context(), Wanted{})
						if err != nil {
							t.Fatal(err)
						}
						p, _ := n.reads.ReadOf(ctx)
						if lax {
							p.Relax()
						}
						p.Fail(failed, []int{0, 1, 2, 3})
						got, err := n.Reader().LabelValues(ctx, "s", &model.SelectRequest{MinT: 25_000, MaxT: math.MaxInt64})
						if err != nil || len(got) != 9 {
							t.Errorf("after the failure of %s (lax: %v): label values %v, error %v", failed, lax, got, err)
						}
					}
				}
			})
		})
	}
}

// The restarted node reaches the other replicas, but has not received anything from the leaders yet.
func TestRestartedReplicaDefersToCurrentOnes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{}, 20)
		for _, other := range c.missChanges("n1", true) {
			defer c.net.hold(c.peers[other], c.peers["n1"]).end()
			c.net.part(c.peers["n1"], c.peers[other], false)
		}
		c.start("n1")
		c.awaitOutdated("n1")
		c.checkRead("n1", Wanted{})

		// A feed does not compare the replicas, so the restarted one must reject it.
		n := c.nodes["n1"].node
		all := &model.SelectRequest{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}
		if _, err := n.peers.Call(t.Context(), n.name, rpc.KindFeed, 0, wire.PutSelect(wire.PutUvarints(nil, 1, 1), []int{0, 1, 2, 3}, all)); !errors.Is(err, model.ErrUnavailable) {
			t.Errorf("feed for another node: got error %v", err)
		}
	})
}

// The current replicas fail after Sync has preferred them to the outdated local one.
func TestReadFallsBackToLocalReplica(t *testing.T) {
	for name, w := range map[string]Wanted{"complete": {}, "partial": {Partial: true}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { testReadFallsBack(t, w) })
		})
	}
}

func testReadFallsBack(t *testing.T, w Wanted) {
	c := newQuartet(t, Options{}, 20)
	others := c.missChanges("n1", true)
	for _, other := range others {
		defer c.net.hold(c.peers[other], c.peers["n1"]).end()
		c.net.part(c.peers["n1"], c.peers[other], false)
	}
	c.start("n1")
	c.awaitOutdated("n1")
	n := c.nodes["n1"].node
	ctx, _, err := n.Sync(t.Context(), w)
	if err != nil {
		t.Fatal(err)
	}
	if p, _ := n.reads.ReadOf(ctx); p.Sources() == nil || slices.ContainsFunc(p.Sources(), func(at reads.Source) bool { return at.Node == n.name }) {
		t.Fatalf("not all shards are read from other nodes: %v", p.Sources())
	}
	for _, other := range others { // Stopping a node would wait for its held requests.
		c.net.part(c.peers["n1"], c.peers[other], true)
	}
	got, err := n.Reader().LabelValues(ctx, "s", everything())
	if err != nil || len(got) != 10 || len(reads.Warnings(ctx)) != 1 || reads.Age(ctx) != topology.UnknownAge {
		t.Errorf("label values %v, warnings %v, staleness %v, error %v", got, reads.Warnings(ctx), reads.Age(ctx), err)
	}
}

func TestOutdatedReplicaIsUsedAsLastResort(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{}, 20)
		others := c.missChanges("n1", true)
		c.start("n1")
		c.awaitOutdated("n1")
		for _, other := range others {
			c.stop(other)
		}
		n := c.nodes["n4"].node
		ctx, age, err := n.Sync(t.Context(), Wanted{})
		if err != nil || age != topology.UnknownAge {
			t.Fatalf("staleness %v, error %v", age, err)
		}
		if got, err := n.Reader().LabelValues(ctx, "s", everything()); err != nil || len(got) != 10 {
			t.Errorf("label values %v, error %v", got, err)
		}
	})
}
