package block

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// slowStore delays each response, and disconnects after a number of bytes.
type slowStore struct {
	objstore.Store
	delay time.Duration
	bytes int64
}

func (s slowStore) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	select {
	case <-time.After(s.delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r, err := s.Store.Get(ctx, key, off, min(length, s.bytes))
	if err != nil {
		return nil, err
	}
	return objstore.Exactly(r, length), nil
}

func TestTransfersFailOnlyWithoutProgress(t *testing.T) {
	f := newTieredFixture(t, 0, randomSeries(rand.New(rand.NewPCG(1, 1)), 50))
	synctest.Test(t, func(t *testing.T) {
		b := NewBucket(BucketOptions{Store: slowStore{f.store, time.Minute, f.object.Size / 20}})
		defer b.Close()
		var got bytes.Buffer
		require.NoError(t, b.Download(t.Context(), &got, f.object))
		require.Equal(t, f.data, got.Bytes())
		r := f.openIn(t, b)
		require.ErrorIs(t, sameSeries(r, 0, &f.in[0]), model.ErrObjectStore, "a query keeps its limit")
		require.NoError(t, sameSeries(r.WithContext(Sequential(t.Context())), 0, &f.in[0]))
		meta, err := b.Meta(t.Context(), f.object.Key, f.object.Size)
		require.NoError(t, err)
		require.Equal(t, r.Meta(), meta)

		for _, store := range []slowStore{{f.store, 0, 0}, {f.store, 2 * transferStall, 1}} {
			b := NewBucket(BucketOptions{Store: store})
			defer b.Close()
			require.ErrorIs(t, b.Download(t.Context(), io.Discard, f.object), model.ErrObjectStore)
		}
	})
}
