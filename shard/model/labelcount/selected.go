package labelcount

import (
	"cmp"
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// StreamsFunc has the signature of model.Reader.SelectStreams.
type StreamsFunc func(context.Context, []*model.SelectRequest, model.StreamOptions) ([]*model.Stream, error)

// Selected implements model.Reader.CountLabels by selecting the series, one piece at a time.
func Selected(ctx context.Context, selectStreams StreamsFunc, reqs []*model.SelectRequest, without string) (*model.LabelCounts, error) {
	c := New(ctx, without)
	defer c.Close()

	// One request returns each series once, and those that count as one in the same piece unless it matches on their
	// label. The memory then does not depend on the number of series.
	selfContained := len(reqs) == 1 && !slices.ContainsFunc(reqs[0].Matchers, func(m *labels.Matcher) bool { return m.Name == without })
	add := func(piece []model.Series) error {
		if selfContained {
			c.ForgetSeries()
		}
		return cmp.Or(c.AddNewSeries(piece), context.Cause(ctx))
	}

	for i, req := range reqs {
		streams, err := selectStreams(ctx, reqs[i:i+1], model.StreamOptions{Together: without})
		if err != nil {
			return nil, err
		}
		err = streams[0].EachPiece(ctx, req, add)
		model.CloseStreams(streams)
		if err != nil {
			return nil, err
		}
	}
	return c.Result()
}
