package cluster

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// TestCompareReplicas: replicas find out by themselves that one differs. Where a majority tells
// which, that one is fetched anew; otherwise it is reported.
//
//tier:long
func TestCompareReplicas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{compareEvery: 200 * time.Millisecond}, nil)
		c.engine = func(_ string, o *engine.Options) { o.ScrubRate = 1 << 40 }
		c.startAll()
		c.mustWrite("n1", 0, 50)
		c.flush("n2")
		c.mustWrite("n1", 50, 10)
		c.checkAll()
		group := "shard 0"
		noted := func(name, what string) func() error {
			return func() error {
				for _, g := range c.nodes[name].node.Status(t.Context()).Groups {
					for _, m := range g.Members {
						if g.Group == group && m.Address == name && strings.Contains(m.Note, what) {
							return nil
						}
					}
				}
				return errors.New("not yet")
			}
		}
		lose := func(name string) {
			if err := c.nodes[name].node.replicas.Shard(0).Wipe(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		lose("n2")
		c.await("the replica in quarantine", noted("n2", "was quarantined"))
		c.await("readiness", c.nodes["n2"].node.Ready)
		c.checkAll()
		c.sameHashes()

		c.stop("n1")
		lose("n3")
		c.await("a report", noted("n2", "no majority to determine"))
		c.await("a report", noted("n3", "no majority to determine"))
		c.start("n1")
		c.await("the replica in quarantine", noted("n3", "was quarantined"))
		c.await("readiness", c.nodes["n3"].node.Ready)
		c.checkAll()
		c.sameHashes()

		group = "metadata"
		c.putRecord("n1", "right")
		n := c.nodes["n2"].node
		c.await("the record", func() error {
			wrong := []model.RecordChange{{Changes: []model.Change{{Key: "k", Value: []byte("wrong")}}}}
			if got := n.replicas.Records("k"); len(got) != 1 {
				return errors.New("not yet")
			}
			_, err := n.replicas.ChangeRecords(0, wrong)
			return err
		})
		c.await("the replica in quarantine", noted("n2", "was quarantined"))
		c.await("readiness", n.Ready)
		c.await("the record", func() error {
			if got := n.replicas.Records("k"); len(got) != 1 || string(got[0].Value) != "right" {
				return fmt.Errorf("%+v", got)
			}
			return nil
		})
		c.mustWrite("n2", 200, 10)
		c.checkAll()
	})
}

// TestAllDiffer: of three replicas that hold three different things, two come to what the third
// has, and keep what they held.
//
//tier:long
func TestAllDiffer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{compareEvery: 200 * time.Millisecond}, nil)
		c.engine = func(_ string, o *engine.Options) { o.ScrubRate = 0 } // nothing is compared
		c.startAll()
		c.mustWrite("n1", 0, 10)
		for i, name := range []string{"n2", "n3"} {
			c.flush(name)
			if err := c.nodes[name].node.replicas.Shard(0).Wipe(t.Context()); err != nil {
				t.Fatal(err)
			}
			b := &model.Batch{}
			for s := range 40 {
				key := model.AppendKey(nil, labels.FromStrings("__name__", "new", "i", fmt.Sprint(i), "s", fmt.Sprint(s)))
				b.Series = append(b.Series, model.BatchSeries{Key: key, From: s, To: s + 1})
				b.T, b.V = append(b.T, 1), append(b.V, 1)
			}
			if _, err := c.nodes["n1"].db.Append(t.Context(), b); err != nil {
				t.Fatal(err)
			}
			c.note(c.sent, b)
		}
		for name := range c.peers {
			c.flush(name)
		}
		for name := range c.peers {
			c.stop(name)
		}
		c.engine = func(_ string, o *engine.Options) { o.ScrubRate = 1 << 40 }
		c.startAll()
		c.await("equal replicas", c.equal)
		if missing := c.missing(); len(missing) > 0 {
			t.Fatalf("neither in the cluster nor in quarantine: %v", missing)
		}
	})
}

// TestRangeBelow: the ranges of a pass follow each other from the newest samples to the oldest, and
// none is much more than what is compared at a time.
func TestRangeBelow(t *testing.T) {
	m := &shard.Manifest{Table: &shard.TableRef{Size: 1 << 20}}
	for i := range int64(20) {
		m.Blocks = append(m.Blocks, shard.BlockRef{MinT: i * 1000, MaxT: i*1000 + 999, Bytes: 1 << (20 + i/2)})
	}
	total, ranges := int64(0), 0
	for to := int64(math.MaxInt64); ; ranges++ {
		r, cost := rangeBelow(m, to)
		if r.to != to || r.from > to || cost > 2*compareBytes {
			t.Fatalf("%v below %d costs %d", r, to, cost)
		}
		if got, ok := parseRange([]string{r.String()}); !ok || got != r {
			t.Fatalf("%v is read as %v", r, got)
		}
		if total += cost; r.from == math.MinInt64 {
			break
		}
		to = r.from - 1
	}
	if total < 2<<30 || ranges < 20 {
		t.Errorf("%d bytes in %d ranges", total, ranges)
	}
	if r, _ := rangeBelow(&shard.Manifest{}, math.MaxInt64); r != allTime {
		t.Errorf("of no blocks: %v", r)
	}
	for _, names := range [][]string{{"n1"}, {"range:1"}, {"range:x:y"}, {"range:1:2", "n1"}, nil} {
		if r, ok := parseRange(names); ok {
			t.Errorf("%q is a range: %v", names, r)
		}
	}
}
