package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/rounds"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

const lateName = "late"

// lateSeries returns the key of a series that lies in a shard.
func (c *trio) lateSeries(shard int) []byte {
	c.t.Helper()
	for i := range 1000 {
		key := model.AppendKey(nil, labels.FromStrings("__name__", lateName, "i", fmt.Sprint(i)))
		if model.ShardOf(model.HashKey(key), c.nodes["n1"].node.replicas.Len()) == shard {
			return key
		}
	}
	c.t.Fatal("no series lies in the shard")
	return nil
}

// put writes one sample, and returns when it is acknowledged or is not.
func (c *trio) put(name string, key []byte, t int64, v float64) error {
	res, err := c.nodes[name].db.Append(context.Background(), &model.Batch{Series: []model.BatchSeries{{Key: key, To: 1}}, T: []int64{t}, V: []float64{v}})
	if err == nil && res.Samples != 1 {
		err = fmt.Errorf("stored: %+v", res)
	}
	return err
}

func (c *trio) mustPut(name string, key []byte, t int64, v float64) {
	c.t.Helper()
	if err := c.put(name, key, t, v); err != nil {
		c.t.Fatal(err)
	}
}

// mustHave reads a sample at every node.
func (c *trio) mustHave(key []byte, t int64, v float64) {
	c.t.Helper()
	for name, m := range c.nodes {
		ctx, _, err := m.node.Sync(context.Background(), Wanted{Level: Linearizable})
		if err != nil {
			c.t.Fatal(err)
		}
		sel, err := model.Select(ctx, m.node.Reader(), &model.SelectRequest{MinT: t, MaxT: t,
			Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", lateName)}})
		if err != nil {
			c.t.Fatal(err)
		}
		got := math.NaN()
		for _, s := range sel.Series {
			var cols model.Columns
			if err := s.Read(&cols); err != nil {
				c.t.Fatal(err)
			}
			if labels.Equal(s.Labels(), model.KeyLabels(key)) && len(cols.V) == 1 {
				got = cols.V[0]
			}
		}
		sel.Close()
		if got != v {
			c.t.Errorf("%s has %v, not %v, which was acknowledged last", name, got, v)
		}
	}
}

// other returns the third node.
func other(a, b string) string {
	for _, name := range []string{"n1", "n2", "n3"} {
		if name != a && name != b {
			return name
		}
	}
	return ""
}

// TestLateDuplicate: what was sent to a leader and comes there late, when it has been stored
// by another way and overwritten since, does not undo the newer write. So it is if the sender
// has no replica.
func TestLateDuplicate(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		leader, follower := c.leaderOf(0)
		via := other(leader, follower)
		c.mustWrite("n1", 0, 1)
		c.join("n4", "n1")
		key := c.lateSeries(0)
		for i, from := range []string{follower, "n4"} {
			at := int64(10 * i)
			c.mustPut(from, key, at+1, 1)
			h := c.hold(from, leader)
			c.mustPut(from, key, at+2, 1)
			c.mustPut(via, key, at+2, 2)
			c.net.letGo(h)
			c.mustPut(leader, key, at+3, 3) // behind it, if it was taken
			c.mustHave(key, at+2, 2)
		}
	})
}

// TestLateTerm: a leader takes nothing that was sent for an earlier term, nor makes an entry of
// what it took in one.
func TestLateTerm(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		leader, _ := c.leaderOf(0)
		g := c.nodes[leader].node.groups.get(0)
		earlier := stamp{term: g.raft.CurrentTerm() - 1, life: 1, number: 1}
		var got error
		p := &proposal{g: g, stamp: earlier, done: func(_ uint64, _ shard.Result, err error) { got = err }}
		if g.submit(p); !errors.Is(got, errSuperseded) && !errors.Is(got, wire.ErrNotLeader) {
			t.Errorf("it was taken: %v", got)
		}
		p.g, got = g, nil
		r := &round{entries: map[*group]*entry{}}
		r.add(p)
		r.propose()
		if !errors.Is(got, errSuperseded) {
			t.Errorf("it was made an entry: %v", got)
		}
	})
}

// hold is the network's, and ends with the test at the latest.
func (c *trio) hold(from, to string) *hold {
	h := c.net.hold(c.peers[from], c.peers[to])
	c.t.Cleanup(h.end)
	return h
}

// The success of an attempt that was sent again is ignored, because the last one can still arrive.
func TestLastAttemptCounts(t *testing.T) {
	r := newRequest(t.Context(), make([]engine.Op, 1))
	c := newCommit(&Node{}, []*rounds.Write[*request]{&r.write})
	a := &c.attempts[0]
	c.try(a, a.stamp)
	for _, x := range []struct {
		number  int64
		index   uint64
		pending int
	}{{1, 5, 1}, {2, 6, 0}, {2, 7, 0}} {
		c.handleOutcome(&outcome{of: a, number: x.number, index: x.index})
		if r.pending != x.pending {
			t.Errorf("the success of attempt %d of 2 at entry %d leaves %d operations", x.number, x.index, r.pending)
		}
	}
	if r.parts[0].Index != 6 {
		t.Errorf("stored at entry %d", r.parts[0].Index)
	}
}

// TestFence: a leader takes no attempt behind a later one of the same sender, nor any for
// another term.
func TestFence(t *testing.T) {
	var f fence
	var n numbers
	first := n.above(0)
	again := n.above(first)
	if first == 0 || again <= first || n.above(first) != again || n.above(0) != again {
		t.Fatalf("%d, then %d", first, again)
	}
	for _, x := range []struct {
		s    stamp
		term uint64
		want bool
	}{
		{stamp{3, 1, first}, 3, true},
		{stamp{3, 1, again}, 3, true},
		{stamp{3, 1, again}, 3, true},
		{stamp{3, 1, first}, 3, false},
		{stamp{3, 2, first}, 3, true}, // another sender
		{stamp{0, 1, again}, 3, false},
		{stamp{3, 1, again}, 4, false},
		{stamp{4, 1, first}, 4, true}, // all that it overtook was for earlier terms
		{stamp{3, 1, again + 1}, 4, false},
	} {
		if got := f.admitLocked(x.s, x.term); got != x.want {
			t.Errorf("%+v in term %d: %t", x.s, x.term, got)
		}
	}
}

func TestLeadEncoding(t *testing.T) {
	for l, want := range map[lead]lead{{"n1", 7}: {"n1", 7}, {"", 7}: {}} {
		if got, err := parseLead(l.encode()); got != want || err != nil {
			t.Errorf("%+v: %+v, %v", l, got, err)
		}
	}
	if l, err := parseLead([]byte("n1@x")); err == nil {
		t.Errorf("n1@x: %+v", l)
	}
}
