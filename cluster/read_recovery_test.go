package cluster

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// restartAlone writes, flushes n1, writes and deletes, stops all nodes and starts only n1. Stopping a
// node does not flush it, so n1 starts from its last flush, as it does after a crash.
func restartAlone(t *testing.T, flushAgain bool) (*trio, *Node) {
	t.Helper()
	c := newTrio(t, Options{})
	c.mustWrite("n1", 0, 10)
	c.flush("n1")
	c.mustWrite("n1", 10, 10)
	c.delete("n1", "1", math.MinInt64, math.MaxInt64)
	c.check("n1")
	if flushAgain {
		c.flush("n1")
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.stop(name)
	}
	c.start("n1")
	return c, c.nodes["n1"].node
}

func TestRecoveringReplicaRejectsReads(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, n := restartAlone(t, false)
		for _, w := range []Wanted{{}, {Held: true}, {Partial: true, NoWarnings: true}} {
			if _, _, err := n.Sync(t.Context(), w); !errors.Is(err, model.ErrUnavailable) || !strings.Contains(err.Error(), "has not caught up") {
				t.Errorf("%+v: got error %v", w, err)
			}
		}
		if _, err := n.peers.Call(t.Context(), n.name, rpc.KindSync, 0, wire.PutUvarints(nil, uint64(Stale), 0, 0, 0, 1, 2, 3)); !errors.Is(err, model.ErrUnavailable) {
			t.Errorf("read from another node: got error %v", err)
		}
		all := &model.SelectRequest{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m")}}
		if _, err := n.peers.Call(t.Context(), n.name, rpc.KindFeed, 0, wire.PutSelect(wire.PutUvarints(nil, 1, 1), []int{0, 1, 2, 3}, all)); !errors.Is(err, model.ErrUnavailable) {
			t.Errorf("feed for another node: got error %v", err)
		}

		ctx, age, err := n.Sync(t.Context(), Wanted{Partial: true})
		if w := reads.Warnings(ctx); err != nil || age != topology.UnknownAge || len(w) != 1 || !strings.Contains(w[0], "has not caught up") {
			t.Errorf("partial read: age %v, warnings %q, error %v", age, w, err)
		}
		if n.Reader().Changes(ctx, &model.ChangesRequest{}) != nil {
			t.Error("the result of a partial read can be cached")
		}

		c.start("n2")
		c.await("a quorum", func() error {
			_, _, err := n.Sync(t.Context(), Wanted{})
			return err
		})
		c.checkRead("n1", Wanted{})
	})
}

func TestFlushedReplicaServesReadsWithoutQuorum(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, n := restartAlone(t, true)
		ctx, age, err := n.Sync(t.Context(), Wanted{})
		if err != nil || age != topology.UnknownAge || reads.Age(ctx) != topology.UnknownAge || len(reads.Warnings(ctx)) != 1 {
			t.Errorf("age %v, warnings %q, error %v", age, reads.Warnings(ctx), err)
		}
		c.checkRead("n1", Wanted{})
	})
}
