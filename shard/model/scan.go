package model

import "context"

// Scanner is a Reader that can visit all series of a store's history with little memory. The function Scan works
// with any Reader.
type Scanner interface {
	Reader
	// Scan calls fn once for each series that SelectAll would return, and stops at the first error. The calls are
	// sequential and in no particular order, and a series is valid only until fn returns. Each shard is read from
	// its own snapshot. The request must not set MaxSeries or Limit.
	Scan(ctx context.Context, req *SelectRequest, fn func(Series) error) error
}

// Scan calls the method of a Scanner, and falls back to SelectStreams otherwise. Background and administrative work
// should use it unless it requires an order or one snapshot of all shards.
func Scan(ctx context.Context, r Reader, req *SelectRequest, fn func(Series) error) error {
	if s, ok := r.(Scanner); ok {
		return s.Scan(ctx, req, fn)
	}
	streams, err := SelectStreams(ctx, r, []*SelectRequest{req}, "")
	if err != nil {
		return err
	}
	defer CloseStreams(streams)
	return streams[0].EachPiece(ctx, req, func(list []Series) error {
		for _, s := range list {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := fn(s); err != nil {
				return err
			}
		}
		return nil
	})
}
