package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// TestContradicted: a replica that has applied another entry than the leader has takes nothing from
// it, and is put in quarantine and fetched anew, while the node serves the rest.
func TestContradicted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		c.checkAll()
		leader, follower := c.leaderOf(0)
		g, f := c.nodes[leader].node.groups.get(0), c.nodes[follower].node
		at := f.groups.get(0).fsm.position()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.node.raftID), Addr: []byte(g.node.name)}
		send := func(term uint64) error {
			req := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: at.Index, PrevLogTerm: at.Term - 1}
			return g.trans.AppendEntries(raft.ServerID(f.raftID), raft.ServerAddress(f.name), req, &raft.AppendEntriesResponse{})
		}
		if err := send(g.raft.CurrentTerm() - 1); err != nil || f.notes.text(0) != "" {
			t.Fatalf("one that leads no more is believed: %v, %s", err, f.notes.text(0))
		}
		if err := send(g.raft.CurrentTerm()); err == nil || !strings.Contains(err.Error(), raftlog.ErrDiverged.Error()) {
			t.Fatalf("the request has come through: %v", err)
		}
		c.await("the replica in quarantine", func() error {
			if !strings.Contains(f.notes.text(0), "was quarantined") {
				return errors.New(f.notes.text(0))
			}
			return f.Ready()
		})
		dirs, err := filepath.Glob(filepath.Join(c.dir, follower, divergedDir, "shard-0-*"))
		if err != nil || len(dirs) != 1 {
			t.Fatalf("what it held is in %q, %v", dirs, err)
		}
		kept, err := engine.Open(dirs[0], &engine.Options{Retention: -1})
		if err != nil {
			t.Fatal(err)
		}
		left := map[string]map[int64]uint64{}
		for key, samples := range c.acked {
			left[key] = maps.Clone(samples)
		}
		if err := errors.Join(takeFound(kept, left), kept.Close()); err != nil {
			t.Fatal(err)
		}
		maps.DeleteFunc(left, func(_ string, samples map[int64]uint64) bool { return len(samples) > 0 })
		if len(left) == 0 {
			t.Error("no series is in what was kept")
		}
		c.mustWrite(follower, 100, 10)
		c.checkAll()
		c.sameHashes()

		again := f.groups.get(0)
		names := map[string]bool{}
		for range 3 {
			dir, err := f.storage.keepCopy(again)
			if err != nil || names[dir] {
				t.Fatalf("what it holds at one entry is kept in %s again, %v", dir, err)
			}
			names[dir] = true
		}
	})
}

// TestForkUnseen: n3's folder is put back to a copy, and n2 alone knows and is down. So n1 and n3
// go on without what n2 and n3 had acknowledged. When n2 is back, replicas are found to differ, by
// the leader's entries, the term histories or the hashes, and become equal. What was acknowledged
// is there, or in quarantine.
//
//tier:long
func TestForkUnseen(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{TrailingLogs: 4, compareEvery: 200 * time.Millisecond}, nil)
		c.engine = func(_ string, o *engine.Options) { o.ScrubRate = 1 << 40 }
		c.startAll()
		c.mustWrite("n1", 0, 10)
		c.checkAll()
		c.stop("n1") // before the copy, so that it knows of nothing later
		c.stop("n3")
		putBack := c.copyFolder("n3")
		c.start("n3")
		c.mustWrite("n2", 100, 10)
		c.checkAll()
		c.flush("n2")
		c.stop("n2")
		c.stop("n3")
		putBack()
		c.start("n3")
		c.start("n1")
		c.await("a write", func() error { return c.write("n1", 200, 10) })
		c.start("n2")
		c.await("a write at n2", func() error { return c.write("n2", 400, 10) })
		c.await("equal replicas", c.equal)
		if missing := c.missing(); len(missing) > 0 {
			t.Fatalf("acknowledged, and neither in the cluster nor in quarantine: %v", missing)
		}
	})
}

// takeFound takes away what a reader has.
func takeFound(r model.Reader, left map[string]map[int64]uint64) error {
	sel, err := model.Select(context.Background(), r, &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
	if err != nil {
		return err
	}
	defer sel.Close()
	for _, s := range sel.Series {
		var cols model.Columns
		if err := s.Read(&cols); err != nil {
			return err
		}
		of := left[s.Labels().String()]
		for i, at := range cols.T {
			if of[at] == math.Float64bits(cols.V[i]) {
				delete(of, at)
			}
		}
	}
	return nil
}

// TestStateOfAnotherLeader: a replica is sent a leader's state that reaches past all that it has
// applied. If it followed another leader of the same term, what it held is kept.
func TestStateOfAnotherLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, id := range []uint64{0, wire.MetaGroup} {
			c := newTrio(t, Options{TrailingLogs: 1})
			c.mustWrite("n1", 0, 10)
			c.checkAll()
			written := int64(0)
			write := func() {
				written++
				c.mustWrite("n1", 10*written, 10)
				if err := c.nodes["n1"].node.Describe(t.Context(), []model.Metadata{{Metric: "m", Type: "gauge", Help: fmt.Sprint(written)}}); err != nil {
					t.Fatal(err)
				}
			}
			g := c.nodes["n3"].node.groups.get(id)
			c.await("a state that ends with another leader", func() error {
				write()
				c.checkAll()
				terms := g.store.Terms(g.raft.LastIndex())
				if len(terms) == 0 || terms[len(terms)-1].Leadership == 0 {
					t.Fatalf("the last leader gave no number: %+v", terms)
				}
				last := &terms[len(terms)-1]
				last.Leadership++
				g.store.History.Note(&raft.Log{Index: last.Index, Term: last.Term, Type: raft.LogNoop, Data: wire.PutUvarints(nil, last.Leadership)})
				c.flush("n3")
				if at, _ := g.machine.mark(); !slices.Equal(at.Terms, terms) { // a term has begun meanwhile
					return fmt.Errorf("flushed with %+v, not %+v", at.Terms, terms)
				}
				return nil
			})
			c.stop("n3")
			for range 5 {
				write()
			}
			c.flush("n1")
			c.flush("n2")
			c.start("n3")
			c.await("the replica in quarantine", func() error {
				n := c.nodes["n3"].node
				if !strings.Contains(n.notes.text(id), "was quarantined") {
					return errors.New(n.notes.text(id))
				}
				return n.Ready()
			})
			c.checkAll()
			c.sameHashes()
		}
	})
}

// After a fork, two logs can agree on the term of an entry, and differ before it.
func TestContradictionBeforeCommonEntry(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		c.mustWrite("n1", 0, 10)
		c.checkAll()
		_, follower := c.leaderOf(0)
		g := c.nodes[follower].node.groups.get(0)
		at := g.fsm.position()
		entries := []*raft.Log{{Index: at.Index - 1, Term: at.Term - 1}, {Index: at.Index, Term: at.Term}}
		err := g.RejectDiverged(&raft.AppendEntriesRequest{Term: g.raft.CurrentTerm(), PrevLogEntry: at.Index - 2, Entries: entries})
		if !errors.Is(err, raftlog.ErrDiverged) {
			t.Fatalf("got error %v, want %v", err, raftlog.ErrDiverged)
		}
		c.await("equal replicas", c.equal)
	})
}
