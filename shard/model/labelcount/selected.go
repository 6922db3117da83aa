package labelcount

import (
	"cmp"
	"context"

	"github.com/strandline-db/strandline/shard/model"
)

// StreamsFunc has the signature of model.Reader.SelectStreams.
type StreamsFunc func(context.Context, []*model.SelectRequest, model.StreamOptions) ([]*model.Stream, error)

// Selected implements model.Reader.CountLabels by selecting the series, one piece at a time.
func Selected(ctx context.Context, selectStreams StreamsFunc, reqs []*model.SelectRequest, without string) (*model.LabelCounts, error) {
	c := New(ctx, without)
	defer c.Close()

	add := c.AddNewSeries
	if len(reqs) == 1 && without == "" { // The series are distinct.
		add = c.AddSeries
	}

	for i, req := range reqs {
		streams, err := selectStreams(ctx, reqs[i:i+1], model.StreamOptions{Together: without})
		if err != nil {
			return nil, err
		}
		err = streams[0].EachPiece(ctx, req, func(list []model.Series) error { return cmp.Or(add(list), context.Cause(ctx)) })
		model.CloseStreams(streams)
		if err != nil {
			return nil, err
		}
	}
	return c.Result()
}
