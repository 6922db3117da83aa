package alerts

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

func TestSubscriptionOfAnotherNodeIsFound(t *testing.T) {
	inBubble(t, func(w *world) {
		var catchUp func(context.Context) error
		n := w.open(false, func(o *Options) {
			o.Node = topologytest.Node{OnSyncMetadata: func(ctx context.Context) error { return catchUp(ctx) }}
		})
		id := w.subscribe(n, subscribe)
		status := func(method string) int {
			code, _ := w.call(n, method, pathSubscribe+"/"+id, "")
			return code
		}

		// This node has not received the record yet.
		rec, _ := n.record(id)
		require.NoError(w.t, n.remove(w.t.Context(), rec.Key, id))

		catchUp = func(context.Context) error { return model.ErrUnavailable }
		require.Equal(w.t, 503, status("DELETE"), "without a quorum")

		catchUp = func(ctx context.Context) error {
			return w.store.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{{Key: rec.Key, Value: rec.Value}}})
		}
		require.Equal(w.t, 200, status("DELETE"), "after catching up")

		catchUp = func(context.Context) error { return nil }
		require.Equal(w.t, 404, status("GET"), "after the deletion")
	})
}
