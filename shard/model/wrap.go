package model

import (
	"context"
	"slices"
)

// SelectFunc selects series. It returns one stream per request, or an error and no open streams.
type SelectFunc func(ctx context.Context, reqs []*SelectRequest) ([]*Stream, error)

// Middleware adds behaviour to the selections of a Reader. See Wrap.
type Middleware struct {
	// Select handles every call of SelectAll, SelectStreams and SelectSharded, and calls next to read
	// from the wrapped Reader. It must be safe for concurrent use, and must not reorder series. They are
	// sorted by labels except in a call of SelectSharded, where each shard is one piece. If Select
	// fails after next has succeeded, it must close the streams.
	// If Select is nil, selections are passed through.
	Select func(ctx context.Context, reqs []*SelectRequest, next SelectFunc) ([]*Stream, error)

	// PreservesData declares that Select returns the same series and samples as next, or an error.
	// This is true of logging, tracing and accounting, for example. It allows the query engine to
	// push aggregations down to other nodes and to serve cached results. Neither calls Select.
	//
	// Leave it false if Select filters or changes data, or enforces access control. Every query then
	// reads all of its samples through Select.
	PreservesData bool
}

// Wrap returns a Reader that reads from r through m. Use it instead of implementing the optional
// interfaces of a Reader by hand: no way of selecting series bypasses m.Select, and the result keeps
// every capability of r that m allows. Use As to access these capabilities.
//
// LabelNames, LabelValues, Exemplars and Metadata are passed to r unchanged.
func Wrap(r Reader, m Middleware) Reader {
	if m.Select == nil {
		m.Select = func(ctx context.Context, reqs []*SelectRequest, next SelectFunc) ([]*Stream, error) {
			return next(ctx, reqs)
		}
	}
	return &wrapper{r, m}
}

// As returns the outermost Reader of type T, starting with r. It looks through readers that Wrap
// returned for a Middleware with PreservesData, and through no others. Use it instead of a type
// assertion to check for ChangesReader, Scatterer or Placed.
func As[T Reader](r Reader) (T, bool) {
	for {
		t, found := r.(T)
		w, wrapped := r.(*wrapper)
		if found || !wrapped || !w.m.PreservesData {
			return t, found
		}
		r = w.Reader
	}
}

// wrapper converts each form of selection to streams for its Middleware, and back.
type wrapper struct {
	Reader
	m Middleware
}

var (
	_ StreamReader  = (*wrapper)(nil)
	_ ShardedReader = (*wrapper)(nil)
)

// SelectStreams implements StreamReader.
func (w *wrapper) SelectStreams(ctx context.Context, reqs []*SelectRequest, together string) ([]*Stream, error) {
	return w.m.Select(ctx, reqs, func(ctx context.Context, reqs []*SelectRequest) ([]*Stream, error) {
		if !w.m.PreservesData { // it may drop some of the first series
			reqs = slices.Clone(reqs)
			for i, req := range reqs {
				reqs[i] = new(*req)
				reqs[i].Limit = 0
			}
		}
		return SelectStreams(ctx, w.Reader, reqs, together)
	})
}

// SelectAll implements Reader.
func (w *wrapper) SelectAll(ctx context.Context, reqs []*SelectRequest) ([]*Selection, error) {
	streams, err := w.m.Select(ctx, reqs, func(ctx context.Context, reqs []*SelectRequest) ([]*Stream, error) {
		return Streams(w.Reader.SelectAll(ctx, reqs))
	})
	if err != nil {
		return nil, err
	}
	out := make([]*Selection, len(streams))
	for k, s := range streams {
		sel := &Selection{Release: s.Close}
		err := s.Each(KeepPieces(ctx), reqs[k], func(list []Series) {
			if s.Pieces > 1 {
				list = append(sel.Series, list...)
			}
			sel.Series = list
		})
		if err != nil {
			CloseStreams(streams)
			return nil, err
		}
		out[k] = sel
	}
	return out, nil
}

// SelectSharded implements ShardedReader. The Middleware receives each shard as one piece.
func (w *wrapper) SelectSharded(ctx context.Context, reqs []*SelectRequest) ([]*ShardedSelection, error) {
	if !w.m.PreservesData { // a shard and its log index do not identify modified data
		return shardedSelections(w.SelectAll(ctx, reqs))
	}
	var inner []*ShardedSelection
	streams, err := w.m.Select(ctx, reqs, func(ctx context.Context, reqs []*SelectRequest) (_ []*Stream, err error) {
		if inner, err = SelectSharded(ctx, w.Reader, reqs); err != nil {
			return nil, err
		}
		streams := make([]*Stream, len(inner))
		for k, sel := range inner {
			streams[k] = sel.stream()
		}
		return streams, nil
	})
	if err != nil {
		return nil, err
	}
	out := make([]*ShardedSelection, len(streams))
	for k, s := range streams {
		sel := &ShardedSelection{Release: s.Close}
		err := s.Each(ctx, reqs[k], func(list []Series) {
			shard := ShardSeries{Shard: -1}
			if len(inner) == len(streams) && len(inner[k].Shards) == s.Pieces {
				shard = inner[k].Shards[len(sel.Shards)]
			}
			shard.Series = keyed(list)
			sel.Shards = append(sel.Shards, shard)
		})
		if err != nil {
			CloseStreams(streams)
			return nil, err
		}
		out[k] = sel
	}
	return out, nil
}

// stream returns a stream with one piece per shard, which takes ownership of s. Unlike those of
// other streams, its series are not sorted.
func (s *ShardedSelection) stream() *Stream {
	return &Stream{Pieces: max(1, len(s.Shards)), Labelled: true, Release: s.Close,
		Piece: func(_ context.Context, i int) ([]Series, error) {
			if len(s.Shards) == 0 {
				return nil, nil
			}
			list := make([]Series, len(s.Shards[i].Series))
			for k, series := range s.Shards[i].Series {
				list[k] = series
			}
			return list, nil
		}}
}
