package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// Scan implements model.Reader. Unlike other reads, it cannot start over after a split.
func (db *DB) Scan(ctx context.Context, req *model.SelectRequest, fn func(model.Series) error) error {
	err := db.whole().Scan(ctx, req, fn)
	if errors.Is(err, ErrSplit) {
		return fmt.Errorf("%w: %w; retry the request", model.ErrUnavailable, err)
	}
	return err
}

// Scan implements model.Reader.
func (p *part) Scan(ctx context.Context, req *model.SelectRequest, fn func(model.Series) error) error {
	for i, s := range p.shards {
		sel := s.Hold().Fix([]*model.SelectRequest{req})[0]
		err := p.verify(i, sel.Partition())
		if err == nil {
			err = sel.Scan(ctx, fn)
		}
		if err := cmp.Or(err, sel.Close()); err != nil {
			return err
		}
	}
	return nil
}
