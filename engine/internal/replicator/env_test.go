package replicator

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// fakeNode is a standalone node with two shards, a WAL and records in memory.
type fakeNode struct {
	t       *testing.T
	r       *Replicator
	store   *objstoretest.Mem
	log     *wal.Log
	shards  []*shard.Shard
	records map[string]model.Record
	rev     uint64
}

func newFakeNode(t *testing.T) *fakeNode {
	fsys := vfs.NewMem()
	log, err := wal.Open("wal", &wal.Options{FS: fsys, SegmentSize: 64 << 10})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, log.Close()) })
	n := &fakeNode{t: t, store: objstoretest.NewMem(time.Now), log: log, records: map[string]model.Record{}}
	for i := range 2 {
		s, err := shard.Open(shard.Options{ID: i, Dir: datadir.ShardPath(i), FS: fsys})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		n.shards = append(n.shards, s)
	}
	n.r = New(&Env{Store: n.store, BackupKeep: time.Hour, MemoryBytes: 2 * MaxKeptBytes, FS: fsys, Clock: clock.Real{}, Logger: slog.New(slog.DiscardHandler),
		Shards: n, Records: n, WAL: log, DirID: n.DirID, PairLabel: n.PairLabel, Flush: n.Flush, PauseWrites: n.PauseWrites,
		Change: n.Change, ChangeUrgently: n.Change, ReadOnly: n.ReadOnly, Failed: n.Failed, Member: n.Member,

		Leads: n.Leads, Time: n.Time, Staleness: n.Staleness, Uses: n.Uses}, false)
	n.r.Shipper.noteRecovered()
	return n
}

func (n *fakeNode) All() []*shard.Shard                             { return n.shards }
func (n *fakeNode) Level() int                                      { return 0 }
func (n *fakeNode) PairLabel() string                               { return "" }
func (n *fakeNode) PauseWrites() func()                             { return func() {} }
func (n *fakeNode) Record(key string) model.Record                  { return n.records[key] }
func (n *fakeNode) Revision() uint64                                { return n.rev }
func (n *fakeNode) DirID() string                                   { return "dir" }
func (n *fakeNode) Member() Member                                  { return n }
func (n *fakeNode) Identity() (owner, node string)                  { return n.DirID(), bucket.StandaloneNode }
func (n *fakeNode) Holds(int) error                                 { return nil }
func (n *fakeNode) Ready() error                                    { return nil }
func (n *fakeNode) ReadOnly() bool                                  { return false }
func (n *fakeNode) Failed() bool                                    { return false }
func (n *fakeNode) Leads(int) bool                                  { return true }
func (n *fakeNode) Time(_ context.Context, now time.Time) time.Time { return now }
func (n *fakeNode) Staleness(int) time.Duration                     { return 0 }
func (n *fakeNode) Uses(context.Context) ([]Use, error)             { return nil, nil }

func (n *fakeNode) Layout() model.Layout {
	return model.Layout{Base: len(n.shards), Shards: len(n.shards)}
}

func (n *fakeNode) Flush(ctx context.Context, i int) error {
	_, err := n.shards[i].Flush(ctx)
	return err
}

func (n *fakeNode) Records(prefix string) []model.Record {
	return slices.DeleteFunc(slices.Collect(maps.Values(n.records)), func(r model.Record) bool { return !strings.HasPrefix(r.Key, prefix) })
}

func (n *fakeNode) Image() metastore.Image {
	return metastore.Image{Records: n.Records(""), Rev: n.rev}
}

func (n *fakeNode) Change(_ context.Context, c *model.RecordChange) error {
	n.rev++
	for _, x := range c.Changes {
		n.records[x.Key] = model.Record{Key: x.Key, Value: x.Value, Rev: n.rev}
	}
	return nil
}

// write commits an entry to every shard.
func (n *fakeNode) write(index uint64) {
	for i, s := range n.shards {
		e := wal.Entry{Stream: wal.StreamID(i), Index: index, Term: 1, Data: shard.AppendCutOp(shard.PayloadHeader(nil), int64(index))}
		require.NoError(n.t, n.log.Append([]wal.Entry{e}))
		_, err := s.Apply(e.Index, e.Data)
		require.NoError(n.t, err)
		n.r.Shipper.NoteApplied(e)
	}
}

func (n *fakeNode) keys(store string, kind bucket.Kind) (keys []bucket.Key) {
	for _, o := range n.store.Objects(bucket.Prefix(store, kind)) {
		key, _ := bucket.ParseKey(o.Key)
		keys = append(keys, key)
	}
	return keys
}

func (n *fakeNode) get(key bucket.Key) []byte {
	b, err := objstore.ReadAll(n.t.Context(), n.store, key.String(), bucket.MaxBytes)
	require.NoError(n.t, err)
	return b
}

func TestSyncMakesAllEntriesRestorable(t *testing.T) {
	n := newFakeNode(t)
	require.False(t, n.r.Status().Restorable)
	for index := uint64(1); index <= 3; index++ {
		n.write(index)
		require.NoError(t, n.r.Sync(t.Context()))
		st := n.r.Status()
		require.True(t, st.Restorable, "%+v", st)
		listings, err := catalog.List(t.Context(), n.store, "")
		require.NoError(t, err)
		c, err := catalog.Load(t.Context(), n.store, listings[st.Store])
		require.NoError(t, err)
		for i := range n.shards {
			plan, err := c.Chain(i)
			require.NoError(t, err)
			require.Equal(t, index, plan.Last())
		}
	}
}

// A new chain is restorable only after the next segment, so that is due even if there are no writes.
func TestIdleStreamIsTakenOverForNewChain(t *testing.T) {
	n := newFakeNode(t)
	n.write(1)
	require.NoError(t, n.r.Sync(t.Context()))
	l, clk := n.r.Shipper, clock.NewManual(time.Now())
	l.env.Clock = clk
	change := func(fn func(*objectState)) {
		_, err := l.owner.update(t.Context(), n.r.Status().Store, func(s *objectState) error { fn(s); return nil })
		require.NoError(t, err)
	}
	dueAfterWaiting := func() bool {
		require.False(t, l.due(), "the other node ships first")
		clk.Advance(shipTakeover)
		return l.due()
	}

	change(func(s *objectState) {
		for i := range s.Streams {
			s.Streams[i].Shipper = "down"
		}
	})
	require.False(t, dueAfterWaiting())
	change(func(s *objectState) { s.Chains++ })
	require.True(t, dueAfterWaiting())
}
