package model

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// StreamOptions specify how Reader.SelectStreams divides its selections into pieces. The zero value divides the
// large ones, so that an aggregation does not hold all series in memory.
type StreamOptions struct {
	// Whole requests one piece per stream, because the caller holds all series anyway. It overrides Together and
	// SelectRequest.Limit. A Middleware may still return several pieces.
	Whole bool
	// Together is a label name or "". Series that differ only in that label are in the same piece, and pieces
	// are ordered by the remaining labels. This does not apply to a request that has a matcher on the label.
	Together string
}

// Stream is a Selection that is read in pieces (batches of series), all from the same snapshot. It
// is not safe for concurrent use.
type Stream struct {
	// Pieces is the number of pieces, which is at least 1.
	Pieces int
	// Piece returns the series of piece i, which may be empty. They are sorted by labels, precede
	// those of the next piece, and remain readable until the stream is closed. A piece may be
	// requested more than once. A caller that reads several pieces must enforce the request's
	// MaxSeries on their total, as Each does. Only the latest piece is charged to the memory budget,
	// unless ctx is from KeepPieces.
	Piece func(ctx context.Context, i int) ([]Series, error)
	// Labelled reports that a series may have the label StreamOptions.Together. In a stream of one piece, it
	// may be false even then.
	Labelled bool
	// Unlabelled reports that no series has that label. It may be false even then.
	Unlabelled bool
	// Untyped reports that no series in the time range has a __type__ or __unit__ label, whether it matches
	// or not. It may be false even then, and is determined only for a request with Narrowed.
	Untyped bool
	// Release, if set, releases the pinned data. Close calls it once.
	Release func()
}

type keepPiecesKey struct{}

// KeepPieces returns a context for a caller of Stream.Piece that still uses the previous piece, which
// then stays charged to the memory budget until the stream is closed.
func KeepPieces(ctx context.Context) context.Context {
	return context.WithValue(ctx, keepPiecesKey{}, true)
}

// KeepsPieces reports whether a context is from KeepPieces.
func KeepsPieces(ctx context.Context) bool { return ctx.Value(keepPiecesKey{}) != nil }

// Close releases the data that the stream pins, like Selection.Close.
func (s *Stream) Close() {
	if s.Release != nil {
		s.Release()
		s.Release = nil
	}
}

// CloseStreams closes all streams that are not nil.
func CloseStreams(all []*Stream) {
	for _, s := range all {
		if s != nil {
			s.Close()
		}
	}
}

// Each calls fn for each piece of the stream, which must be the result of req.
func (s *Stream) Each(ctx context.Context, req *SelectRequest, fn func([]Series)) error {
	return s.EachPiece(ctx, req, func(list []Series) error {
		fn(list)
		return nil
	})
}

// EachPiece is like Each, but stops at the first error of fn.
func (s *Stream) EachPiece(ctx context.Context, req *SelectRequest, fn func([]Series) error) error {
	series := 0
	for i := range s.Pieces {
		list, err := s.Piece(ctx, i)
		if series += len(list); err == nil {
			err = req.Allows(series)
		}
		if err != nil {
			return err
		}
		if err := fn(list); err != nil {
			return err
		}
	}
	return nil
}

// Map applies fn to each piece when the piece is read.
func (s *Stream) Map(fn func([]Series) ([]Series, error)) {
	piece := s.Piece
	s.Piece = func(ctx context.Context, i int) ([]Series, error) {
		list, err := piece(ctx, i)
		if err != nil {
			return nil, err
		}
		return fn(list)
	}
}

// collect returns the series of all pieces of the stream, which must be the result of req.
func (s *Stream) collect(ctx context.Context, req *SelectRequest) (all []Series, _ error) {
	if s.Pieces > 1 {
		ctx = KeepPieces(ctx)
	}
	err := s.Each(ctx, req, func(list []Series) {
		if s.Pieces > 1 {
			list = append(all, list...)
		}
		all = list
	})
	return all, err
}

// ScanStreams implements Reader.Scan with r.SelectStreams, for a Reader that has no cheaper way to scan.
func ScanStreams(ctx context.Context, r Reader, req *SelectRequest, fn func(Series) error) error {
	streams, err := r.SelectStreams(ctx, []*SelectRequest{req}, StreamOptions{})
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

// SelectStored is Reader.SelectStreams for a caller that does not depend on the order of the pieces. It keeps the HA pairs
// of Placement.PairLabel together, because a selection of deduplicated data cannot be divided otherwise.
func SelectStored(ctx context.Context, r Reader, reqs []*SelectRequest) ([]*Stream, error) {
	return r.SelectStreams(ctx, reqs, StreamOptions{Together: r.Placement().PairLabel})
}

// Streams converts each selection that SelectAll returns into a stream of one piece.
func Streams(sels []*Selection, err error) ([]*Stream, error) {
	if err != nil {
		return nil, err
	}
	out := make([]*Stream, len(sels))
	for i, s := range sels {
		out[i] = s.Stream()
	}
	return out, nil
}

// Stream converts the selection into a stream of one piece. The result takes ownership of s.
func (s *Selection) Stream() *Stream {
	return &Stream{Pieces: 1, Release: s.Close, Piece: func(context.Context, int) ([]Series, error) { return s.Series, nil }}
}

// Names reports whether any of the matchers refers to the given label, unless it is in Narrowed.
func (r *SelectRequest) Names(label string) bool {
	return !slices.Contains(r.Narrowed, label) &&
		slices.ContainsFunc(r.Matchers, func(m *labels.Matcher) bool { return m.Name == label })
}
