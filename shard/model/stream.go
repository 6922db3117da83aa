package model

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// StreamReader is a Reader that returns a large selection in pieces, so that an aggregation does not
// hold all series in memory. The function SelectStreams works with any Reader. To wrap a
// StreamReader, use Wrap.
type StreamReader interface {
	Reader
	// SelectStreams is like SelectAll, but returns streams. Series that differ only in the label
	// called together are in the same piece, and pieces are ordered by the remaining labels. This
	// does not apply if together is "" or if the request has a matcher on that label. The caller
	// must close the streams.
	SelectStreams(ctx context.Context, reqs []*SelectRequest, together string) ([]*Stream, error)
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
	// Labelled reports that a series may have the label called together. In a stream of one piece, it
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

// SelectStreams returns streams if the reader is a StreamReader, and falls back to SelectAll
// otherwise.
func SelectStreams(ctx context.Context, r Reader, reqs []*SelectRequest, together string) ([]*Stream, error) {
	if s, ok := r.(StreamReader); ok {
		return s.SelectStreams(ctx, reqs, together)
	}
	return Streams(r.SelectAll(ctx, reqs))
}

// SelectStored is SelectStreams for a caller that does not depend on the order of the pieces. It keeps the HA pairs of a
// Placed reader together, because a selection of deduplicated data cannot be divided otherwise.
func SelectStored(ctx context.Context, r Reader, reqs []*SelectRequest) ([]*Stream, error) {
	together := ""
	if placed, ok := As[Placed](r); ok {
		together = placed.PairLabel()
	}
	return SelectStreams(ctx, r, reqs, together)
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
