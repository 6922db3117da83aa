package querytest

import (
	"context"

	"github.com/strandline-db/strandline/shard/model"
)

// Undivided returns a reader that returns each selection of r in one piece, and supports neither the query cache nor
// push-down. Tests compare those paths with it.
func Undivided(r model.Reader) model.Reader {
	whole := func(ctx context.Context, reqs []*model.SelectRequest, _ model.SelectFunc) ([]*model.Stream, error) {
		return r.SelectStreams(ctx, reqs, model.StreamOptions{Whole: true})
	}
	return model.Wrap(r, model.Middleware{Select: whole})
}
