package shard

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func FuzzSplitPayload(f *testing.F) {
	f.Add(SplitPayload(model.Layout{Base: 8, Shards: 9}, ""))
	f.Add(WithoutFork(SplitPayload(model.Layout{Base: 3, Shards: 25}, "replica")))
	f.Add(SplitPayload(model.Layout{Base: 0, Shards: 1}, ""))
	f.Fuzz(func(t *testing.T, payload []byte) {
		p, err := ParseSplit(payload)
		if err != nil {
			require.ErrorIs(t, err, ErrBadPayload)
			return
		}
		require.Less(t, p.Shard, p.Child())
		require.Equal(t, p.Shards, p.Layout.LastSplit(p.Shard))
		again, err := ParseSplit(SplitPayload(p.Layout, p.PairLabel))
		require.NoError(t, err)
		require.Equal(t, p, again)
	})
}

// Writes wait for a split, so a split must cancel a compaction instead of waiting for it.
func TestSplitPreemptsMaintenance(t *testing.T) {
	s := openOn(t, vfs.NewMem())
	defer func() { require.NoError(t, s.Close()) }()
	running, ended := make(chan struct{}), make(chan error)
	go func() {
		ended <- s.compactor.run(t.Context(), func(ctx context.Context) error {
			close(running)
			<-ctx.Done()
			return ctx.Err()
		})
	}()
	<-running
	p := &Partition{Layout: model.Layout{Base: 1, Shards: 2}}
	_, err := s.Split(t.Context(), p, Mark{Applied: s.Applied() + 1, Term: 1}, nil)
	require.NoError(t, err)
	require.ErrorIs(t, <-ended, errPreempted)
	require.Equal(t, p, s.Partition())
	require.NoError(t, s.compactor.run(t.Context(), context.Context.Err), "later work must run")
}
