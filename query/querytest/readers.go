package querytest

import (
	"context"

	"github.com/strandline-db/strandline/shard/model"
)

// SelectAllFunc has the results of model.SelectAll.
type SelectAllFunc func(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error)

// WithSelect returns a reader that gets all of its series from selectAll, and everything else from r. It supports neither
// the query cache nor push-down.
func WithSelect(r model.Reader, selectAll SelectAllFunc) model.Reader {
	return model.Wrap(r, model.Middleware{Select: func(ctx context.Context, reqs []*model.SelectRequest, _ model.SelectFunc) ([]*model.Stream, error) {
		return model.Streams(selectAll(ctx, reqs))
	}})
}

// Undivided returns a reader that returns each selection of r in one piece, like WithSelect.
func Undivided(r model.Reader) model.Reader {
	return WithSelect(r, func(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error) {
		return model.SelectAll(ctx, r, reqs)
	})
}
