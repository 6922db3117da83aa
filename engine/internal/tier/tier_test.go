package tier

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// fakeNode leads one shard with cold samples, and applies operations directly.
type fakeNode struct {
	shard   *shard.Shard
	id      string
	confirm error
}

func (n *fakeNode) All() []*shard.Shard                     { return []*shard.Shard{n.shard} }
func (n *fakeNode) Layout() model.Layout                    { return model.Layout{Base: 1, Shards: 1} }
func (n *fakeNode) Failed() bool                            { return false }
func (n *fakeNode) Leads(int) bool                          { return true }
func (n *fakeNode) Confirmer() Confirmer                    { return n }
func (n *fakeNode) ConfirmLocal(context.Context, int) error { return nil }
func (n *fakeNode) StoreID() string                         { return n.id }
func (n *fakeNode) Confirm(context.Context) (string, error) { return n.id, nil }

func (n *fakeNode) ConfirmObject(context.Context, int, uint64, shard.ObjectRef) error {
	return n.confirm
}

func (n *fakeNode) Flush(ctx context.Context, _ int) error {
	_, err := n.shard.Flush(ctx)
	return err
}

func (n *fakeNode) Commit(_ context.Context, _ int, ops [][]byte) error {
	_, err := n.shard.Apply(n.shard.Applied()+1, append(shard.PayloadHeader(nil), slices.Concat(ops...)...))
	return err
}

func TestUploadAndDownload(t *testing.T) {
	ctx, c := t.Context(), clock.NewManual(time.UnixMilli(1_700_000_000_000))
	store := objstoretest.NewMem(c.Now)
	b := block.NewBucket(block.BucketOptions{Store: store})
	defer b.Close()
	s, err := shard.Open(shard.Options{Dir: "s", FS: vfs.NewMem(), Bucket: b, WarmAfter: time.Hour, ColdAfter: 2 * time.Hour})
	require.NoError(t, err)
	defer s.Close()
	n := &fakeNode{shard: s, id: bucket.NewID(), confirm: errors.New("no quorum")}
	require.NoError(t, errors.Join(n.Commit(ctx, 0, [][]byte{sampleOp(c.Now().AddDate(-1, 0, 0).UnixMilli())}), n.Flush(ctx, 0), s.Maintain(ctx, c.Now())))
	env := &Env{Bucket: b, Owner: n, TierAfter: 24 * time.Hour, Clock: c, Ages: timing.NewAgeClock(nil, c.Now()),
		Logger: slog.New(slog.DiscardHandler), Shards: n,
		Flush: n.Flush, Failed: n.Failed, Leads: n.Leads, Commit: n.Commit, Confirmer: n.Confirmer}
	tier := New(env)

	for _, backoff := range []time.Duration{10, 30, 70} {
		require.ErrorIs(t, tier.Maintain(ctx, 0), n.confirm)
		require.Equal(t, backoff*time.Second, tier.shard(0).mu.backoff)
	}
	require.Contains(t, tier.Failure(0, 1), "no quorum")
	require.Empty(t, store.Objects(""), "an unconfirmed object is deleted")
	require.Empty(t, s.Seals())

	n.confirm = nil
	require.NoError(t, tier.Maintain(ctx, 0))
	require.Empty(t, tier.Failure(0, 1))
	require.Len(t, tier.Objects(), 1)
	require.Len(t, store.Objects(tier.Objects()[0].Key), 1)

	env.TierAfter = 0
	require.Error(t, tier.Uses(0))
	require.NoError(t, errors.Join(tier.Maintain(ctx, 0), tier.Uses(0)))
	require.Empty(t, s.Seals())
}

// sampleOp returns an operation that writes one sample at time t.
func sampleOp(t int64) []byte {
	key := model.AppendKeyLabel(nil, "__name__", "m")
	b := &model.Batch{Series: []model.BatchSeries{{Key: key, To: 1}}, T: []int64{t}, V: []float64{1}}
	limits := &shard.Limits{MinT: t, MaxT: t}
	var op shard.Op
	op.Reset()
	op.Add(b, []shard.Item{{Hash: model.HashKey(key), Key: key}}, limits)
	return op.Bytes(limits)
}
