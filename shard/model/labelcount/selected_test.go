package labelcount

import (
	"context"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

func TestSelectedKeepsOnlyOnePiece(t *testing.T) {
	const pieces, pairsPerPiece = 100, 200

	var firstCharge, lastCharge int64
	piece := func(ctx context.Context, i int) (list []model.Series, _ error) {
		lastCharge = budget.Of(ctx).Bytes()
		if i == 1 {
			firstCharge = lastCharge
		}
		for pair := range pairsPerPiece {
			for _, replica := range []string{"a", "b"} {
				ls := labels.FromStrings("piece", strconv.Itoa(i), "pair", strconv.Itoa(pair), "replica", replica)
				list = append(list, model.NewSeries(ls, nil))
			}
		}
		return list, nil
	}
	selectStreams := func(context.Context, []*model.SelectRequest, model.StreamOptions) ([]*model.Stream, error) {
		return []*model.Stream{{Pieces: pieces, Piece: piece}}, nil
	}

	ctx, read := budget.New(budget.Options{Bytes: 64 << 20}).Hold(t.Context(), budget.Request{})
	defer read.Close()
	counts, err := Selected(ctx, selectStreams, []*model.SelectRequest{{}}, "replica")
	require.NoError(t, err)
	require.Equal(t, pieces*pairsPerPiece, counts.Series)
	require.Less(t, lastCharge-firstCharge, int64(pieces*pairsPerPiece*fingerprintBytes/4))
}
