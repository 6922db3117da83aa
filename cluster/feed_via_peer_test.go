package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestLiveViaPeer: a node that can't hear the leader of a shard while another one can gets its
// feeds of it from there, and so does a node without shards that had them from the first.
//
//tier:long
func TestLiveViaPeer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		rounds, n4, isolated := liveElsewhere(t)
		c := rounds.c
		defer n4.close(t)
		var unheard, witness string
		c.await("another that leads a shard with series", func() error {
			n := c.nodes[isolated].node
			for i := range n.replicas.Len() {
				names, err := n.replicas.ReaderOf(model.Layout{}, []int{i}).LabelNames(t.Context(), everything())
				if leader := n.leaders.localName(uint64(i)); leader != "" && leader != isolated && len(names) > 0 {
					unheard = leader
					return nil
				} else if err != nil {
					return err
				}
			}
			return errors.New("none")
		})
		for _, name := range []string{"n1", "n2", "n3"} {
			if name != isolated && name != unheard {
				witness = name
			}
		}
		first, last := rounds.live(isolated), rounds.live(witness)
		defer first.close(t)
		defer last.close(t)
		rounds.begin(first, n4, last)
		rounds.run("before", witness)
		for i := range 2 {
			c.net.part(c.peers[isolated], c.peers[unheard], true)
			rounds.run(fmt.Sprint("while two are apart ", i), witness)
			rounds.run(fmt.Sprint("still apart ", i), unheard)
			c.net.part(c.peers[isolated], c.peers[unheard], false)
			rounds.run(fmt.Sprint("together again ", i), isolated)
		}
		c.await("feeds of its own", func() error {
			if s := c.nodes[isolated].node.servers(); len(s) > 0 {
				return fmt.Errorf("%s has feeds from %v", isolated, s)
			}
			return nil
		})
		rounds.run("in the end", unheard)
		rounds.end()
	})
}

// TestFeedFromIsolated: a node that hears nothing of a leader tells its feeds so: a subscriber
// there is told that it may lack something, and one elsewhere gets its feed from who hears.
func TestFeedFromIsolated(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{CommitTimeout: 5 * time.Second}, 1)
		ms := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}
		open := func(name string) *follower {
			f, err := c.nodes[name].node.Feeder().Subscribe(t.Context(), &model.FeedRequest{Matchers: ms})
			if err != nil {
				t.Fatal(err)
			}
			return &follower{f: f}
		}
		far := open("n4")
		defer far.f.Close()
		c.await("a feed from another node", func() error { return far.poll(false) })
		isolated := c.nodes["n4"].node.servers()[0]
		near := open(isolated)
		defer near.f.Close()
		c.await("a feed without a lack", func() error { return near.poll(false) })
		others := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(name string) bool { return name == isolated })
		apart := func(name string, yes bool) {
			for _, other := range others {
				c.net.part(c.peers[name], c.peers[other], yes)
			}
		}
		apart(isolated, true)
		c.await("the isolated node to say so", func() error { return near.poll(true) })
		at := int64(100)
		c.await("a feed from a node that hears", func() error {
			c.mustWrite(others[0], at, 1)
			at++
			if err := far.poll(false); err != nil || far.samples > 0 {
				return err
			}
			return errors.New("it brings nothing")
		})
		apart("n4", true) // it sees the isolated one alone
		c.await("what sees an isolated node alone to say so", func() error { return far.poll(true) })
		apart("n4", false)
		apart(isolated, false)
		c.await("feeds without a lack", func() error { return errors.Join(near.poll(false), far.poll(false)) })
	})
}

// follower polls a feed.
type follower struct {
	f       model.Feed
	b       model.FeedBatch
	samples int
	reset   bool
}

// poll fails unless the feed says that it lacks something, or does not.
func (f *follower) poll(lacks bool) error {
	if err := f.f.Poll(&f.b); err != nil {
		return err
	}
	f.samples += len(f.b.Samples)
	f.reset = f.reset || f.b.Reset
	if f.b.Lacks != lacks {
		return fmt.Errorf("lacks: %t", f.b.Lacks)
	}
	return nil
}

// TestFeedWithoutOneShard: a feed goes on elsewhere with what can be had, if one shard can't.
func TestFeedWithoutOneShard(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newQuartet(t, Options{CommitTimeout: 5 * time.Second}, 1)
		n := c.nodes["n4"].node
		j, err := n.Feeder().Subscribe(t.Context(), &model.FeedRequest{})
		if err != nil {
			t.Fatal(err)
		}
		defer j.Close()
		f := &follower{f: j}
		c.await("a feed", func() error { return f.poll(false) })
		const gone = 0
		for _, name := range []string{"n1", "n2", "n3"} {
			if err := c.nodes[name].node.runner.stopGroup(gone); err != nil {
				t.Fatal(err)
			}
		}
		c.await("a feed of the other shards", func() error {
			if err := f.poll(true); err != nil {
				return err
			}
			for _, a := range f.b.Applied {
				if a.Shard == gone {
					return fmt.Errorf("it still has %v", f.b.Applied)
				}
			}
			if len(f.b.Applied) != n.replicas.Len()-1 {
				return fmt.Errorf("it has %v", f.b.Applied)
			}
			return nil
		})
		for _, name := range []string{"n1", "n2", "n3"} {
			c.stop(name)
			c.start(name)
		}
		c.await("all of them", func() error { return f.poll(false) })
	})
}
