package cluster

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/shard/model"
)

// detour is a trio, in virtual time, seen from the shard of one series.
type detour struct {
	*founders
	leader, near, peer string // of the shard; near is the follower that has the subscribers
	shard              int
	matchers           []*labels.Matcher
}

func withDetour(t *testing.T, test func(*testing.T, *detour)) {
	withFounders(t, func(t *testing.T, c *founders) {
		c.opts.CommitTimeout = 5 * time.Second
		c.startAll()
		d := &detour{founders: c, leader: "n1", matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "token")}}
		d.shard = d.token(0)[0].Shard
		time.Sleep(5 * balanceEvery) // leaders stay where they are after that
		d.leader = c.nodes["n1"].node.leaders.localName(uint64(d.shard))
		others := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(name string) bool { return name == d.leader })
		d.near, d.peer = others[0], others[1]
		test(t, d)
	})
}

// token writes a sample.
func (d *detour) token(at int64) model.Applied {
	d.t.Helper()
	series := model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", "token")), To: 1}
	res, err := d.nodes[d.leader].db.Append(d.t.Context(), &model.Batch{T: []int64{at}, V: []float64{1}, Series: []model.BatchSeries{series}})
	if err != nil {
		d.t.Fatal(err)
	}
	return res.Applied
}

func (d *detour) apart(a, b string, cut bool) { d.net.part(d.peers[a], d.peers[b], cut) }

// goAround cuts near off the leader, and waits until its feeds come via the peer.
func (d *detour) goAround() *Node {
	n := d.nodes[d.near].node
	d.apart(d.near, d.leader, true)
	d.await("feeds via the peer", func() error {
		if !n.reads.FeedViaPeer(d.shard) {
			return errors.New("they come from here")
		}
		return nil
	})
	return n
}

func (d *detour) subscribe(n *Node) model.Feed {
	d.t.Helper()
	f, err := n.Feeder().Subscribe(d.t.Context(), &model.FeedRequest{Matchers: d.matchers})
	if err != nil {
		d.t.Fatal("subscribing: ", err)
	}
	d.t.Cleanup(f.Close)
	return f
}

// awaitWrite writes a sample, and has a node wait for it as for a subscriber.
func (d *detour) awaitWrite(n *Node, at int64) {
	d.t.Helper()
	if _, _, err := n.Sync(d.t.Context(), Wanted{Applied: d.token(at), Held: true}); err != nil {
		d.t.Fatal("waiting for the write: ", err)
	}
}

// shows fails unless a live query that begins now finds the sample.
func (d *detour) shows(n *Node, at int64) {
	d.t.Helper()
	sel, err := model.Select(d.t.Context(), n.FeedReader(), &model.SelectRequest{MinT: at, MaxT: math.MaxInt64, Matchers: d.matchers})
	if err != nil {
		d.t.Fatal("selecting: ", err)
	}
	defer sel.Close()
	if len(sel.Series) != 1 {
		d.t.Fatalf("the write at %d is missing", at)
	}
}

// TestAppliedViaPeer: a write that was waited for is in a feed that comes via a peer, although the
// replica here got it first.
func TestAppliedViaPeer(t *testing.T) {
	withDetour(t, func(t *testing.T, d *detour) {
		n := d.goAround()
		d.subscribe(n)
		d.apart(d.near, d.leader, false)
		d.awaitWrite(n, 1)
		d.await("the leader", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), peers.AttemptWait)
			defer cancel()
			return n.readIndex.catchUp(ctx, Leader, []*group{n.groups.get(uint64(d.shard))})
		})
		d.apart(d.peer, d.leader, true)
		d.awaitWrite(n, 2)
		d.shows(n, 2)
	})
}

// TestAppliedWithoutReplica: the same at a node without shards whose feeds come from one that lags,
// for a feed that is open and for one that is opened next.
func TestAppliedWithoutReplica(t *testing.T) {
	t.Parallel()
	for name, anew := range map[string]bool{"open": false, "opened next": true} {
		t.Run(name, func(t *testing.T) {
			withDetour(t, func(_ *testing.T, d *detour) {
				d.empty("n4")
				d.join("n4", "n1")
				n := d.nodes["n4"].node
				d.await("the fourth", n.Ready)
				f := d.subscribe(n)
				from := n.servers()[0]
				if anew {
					f.Close()
				}
				for _, name := range []string{"n1", "n2", "n3"} {
					if name != from {
						d.apart(from, name, true)
						d.leader = name
					}
				}
				d.awaitWrite(n, 2)
				if anew {
					d.subscribe(n)
				}
				d.shows(n, 2)
			})
		})
	}
}
