package cluster

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// unlimited is a write of a sample for each key, as the engine of an earlier version makes it.
func unlimited(keys ...[]byte) []byte {
	op := []byte{'W', 0, byte(len(keys))}
	for _, key := range keys {
		op = append(binary.AppendUvarint(append(op, 0), uint64(len(key))), key...)
		op = binary.LittleEndian.AppendUint64(append(op, 1<<3, 2), math.Float64bits(1))
	}
	return op
}

func keyWith(name string, bytes int) []byte {
	return model.AppendKeyLabel(model.AppendKeyLabel(nil, "__name__", name), "a", strings.Repeat("x", bytes))
}

// TestEarlierVersionsHaveNoLimits: what nodes of an earlier version forward is checked by the
// leader: the rest of it is stored. What an earlier leader has put into the log stops no
// replica, at no start and in no recovery.
func TestEarlierVersionsHaveNoLimits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		leader, follower := c.leaderOf(0)
		long := []model.Metadata{{Metric: "before", Type: "gauge"}, {Metric: strings.Repeat("m", 33_000)}, {Metric: "behind", Type: "gauge"}}
		for _, name := range []string{leader, follower} {
			n := c.nodes[name].node // its Commit is what such an engine calls
			ops := []engine.Op{{Bytes: unlimited(keyWith("before", 1), keyWith("long", model.MaxLabels), keyWith("behind", 1))}}
			if err := n.Commit(t.Context(), ops); err != nil {
				t.Fatal(err)
			}
			if r := ops[0].Result.Refused; len(r) != 1 || r[0].Series != 1 || r[0].Gone {
				t.Errorf("%s: refused %+v", name, r)
			}
			if err := n.Describe(t.Context(), long); err != nil {
				t.Fatal(err)
			}
		}
		apply := func(id uint64, op []byte) {
			c.await("an entry", func() error { // leadership may be handed over meanwhile
				name, _ := c.leaderOf(id)
				g := c.nodes[name].node.groups.get(id)
				return until(g, g.raft.Apply(g.join(nil, op), 10*time.Second)).Error()
			})
		}
		op, err := json.Marshal(long)
		if err != nil {
			t.Fatal(err)
		}
		apply(wire.MetaGroup, op)
		apply(0, unlimited(keyWith("longest", 2*model.MaxLabels)))
		check := func(when string) {
			t.Helper()
			for name, m := range c.nodes {
				c.await(when, func() error {
					_, _, err := m.node.Sync(t.Context(), Wanted{Level: Linearizable, Held: true})
					return err
				})
				sel, err := m.db.Select(t.Context(), &model.SelectRequest{MaxT: math.MaxInt64})
				if err != nil {
					t.Fatal(err)
				}
				if len(sel.Series) != 3 {
					t.Errorf("%s, %s: %d series", when, name, len(sel.Series))
				}
				sel.Close()
				if md, err := m.db.Metadata(t.Context(), ""); err != nil || len(md) != 2 {
					t.Errorf("%s, %s: metadata of %d metrics: %v", when, name, len(md), err)
				}
			}
		}
		check("stored")
		for name := range c.peers {
			c.stop(name)
		}
		c.startAll()
		check("replayed")
		for name := range c.peers {
			c.stop(name)
		}
		if _, err := c.recover("n1", vfs.OS{}, true); err != nil {
			t.Fatal(err)
		}
		c.start("n1")
		check("recovered")
	})
}
