package splitter

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// fakeNode has empty shards, and records the splits that are proposed.
type fakeNode struct {
	shards   []*shard.Shard
	plan     []byte
	leads    bool
	err      error
	proposed [][2]int // the shard, and the number of shards afterwards
}

func (n *fakeNode) All() []*shard.Shard         { return n.shards }
func (n *fakeNode) LayoutOf(i int) model.Layout { return model.Layout{Base: 2, Shards: i} }
func (n *fakeNode) LacksSplit() bool            { return false }
func (n *fakeNode) Record(string) model.Record  { return model.Record{Value: n.plan} }
func (n *fakeNode) Leads(int) bool              { return n.leads }

func (n *fakeNode) WatchRecords(string) (<-chan struct{}, func()) { return nil, func() {} }

func (n *fakeNode) ChangeRecords(_ context.Context, c *model.RecordChange) error {
	n.plan = c.Changes[0].Value
	return nil
}

func (n *fakeNode) ProposeSplit(_ context.Context, i int, after model.Layout) error {
	n.proposed = append(n.proposed, [2]int{i, after.Shards})
	return n.err
}

func newSplitter(t *testing.T, n *fakeNode, shards int, passive bool) *Splitter {
	for i := range shards {
		s, err := shard.Open(shard.Options{ID: i, Dir: "s", FS: vfs.NewMem()})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		n.shards = append(n.shards, s)
	}
	return New(Env{Passive: passive, Clock: clock.Real{}, Logger: slog.New(slog.DiscardHandler), Shards: n,
		Record: n.Record, WatchRecords: n.WatchRecords, ChangeRecords: n.ChangeRecords, Leads: n.Leads, ProposeSplit: n.ProposeSplit})
}

func TestNext(t *testing.T) {
	const plan = `{"from":2,"target":4}`
	for name, c := range map[string]struct {
		shards                  int
		plan                    string
		leads, passive, pending bool
		replicated              bool
		want                    [][2]int
	}{
		"no plan":    {shards: 2, leads: true},
		"leader":     {shards: 2, plan: plan, leads: true, pending: true, want: [][2]int{{0, 3}}},
		"follower":   {shards: 2, plan: plan, pending: true},
		"passive":    {shards: 2, plan: plan, leads: true, passive: true},
		"lost split": {shards: 3, leads: true, passive: true, pending: true, want: [][2]int{{0, 3}}},

		"lost split in a tool on a cluster node": {shards: 3, leads: true, passive: true, replicated: true},
	} {
		n := &fakeNode{plan: []byte(c.plan), leads: c.leads}
		s := newSplitter(t, n, c.shards, c.passive)
		s.env.Replicated = c.replicated
		pending, err := s.Next(t.Context())
		require.NoError(t, err, name)
		require.Equal(t, c.pending, pending, name)
		require.Equal(t, c.want, n.proposed, name)
	}
}

func TestRunRetriesUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNode{plan: []byte(`{"from":2,"target":3}`), leads: true, err: errors.New("no quorum")}
		s := newSplitter(t, n, 2, false)
		go s.Run(t.Context())
		time.Sleep(Pause + Pause/2)
		synctest.Wait()
		require.Equal(t, "shard 0: no quorum", s.Failure())
		require.NoError(t, s.Cancel(t.Context()))
		time.Sleep(2 * Pause)
		synctest.Wait()
		require.Empty(t, s.Failure())
		require.Equal(t, [][2]int{{0, 3}, {0, 3}}, n.proposed)
	})
}
