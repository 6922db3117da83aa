package model

import (
	"bytes"
	"context"
)

// MergeSelections returns each series of the selections once, sorted by labels. It takes ownership of them.
func MergeSelections(sels []*Selection) *Selection {
	var all []Series
	sources := 0
	for _, sel := range sels {
		all, sources = append(all, sel.Series...), sources+min(len(sel.Series), 1)
	}
	out := &Selection{Series: all, Release: func() { CloseAll(sels) }}
	if sources < 2 {
		return out
	}
	out.Series = make([]Series, 0, len(all))
	var previous []byte
	for i, at := range Order(all) {
		if key := all[at].Key(); i == 0 || !bytes.Equal(key, previous) {
			out.Series, previous = append(out.Series, all[at]), key
		}
	}
	return out
}

// MergeStreams is like MergeSelections for streams that together have the result of req. It holds one piece of
// each at a time.
func MergeStreams(streams []*Stream, req *SelectRequest, together string) *Stream {
	if len(streams) == 1 {
		return streams[0]
	}
	u := &streamUnion{streams: streams}
	if !req.Names(together) {
		u.together = together
	}
	out := &Stream{Pieces: 1, Piece: u.piece, Unlabelled: true, Untyped: true, Release: func() { CloseStreams(streams) }}
	for _, s := range streams {
		out.Pieces += s.Pieces - 1
	}
	for _, s := range streams { // Labelled can be false in any stream of one piece.
		out.Labelled = out.Labelled || s.Labelled || s.Pieces == 1 && out.Pieces > 1 && !s.Unlabelled
		out.Unlabelled = out.Unlabelled && s.Unlabelled
		out.Untyped = out.Untyped && s.Untyped
	}
	return out
}

// streamUnion holds one piece of each stream. A piece of the union ends with the piece that ends first.
type streamUnion struct {
	streams  []*Stream
	together string
	cursors  []streamCursor
	pieces   int      // that have been merged
	last     []Series // the latest of them
	key      []byte
}

type streamCursor struct {
	next   int      // piece to load
	loaded bool     // rest and end belong to the piece before next
	rest   []Series // not yet merged
	end    []byte   // greatest position in the piece
}

func (u *streamUnion) piece(ctx context.Context, i int) ([]Series, error) {
	if u.cursors == nil || i < u.pieces-1 {
		u.cursors = make([]streamCursor, len(u.streams))
		u.pieces = 0
	}
	for ; u.pieces <= i; u.pieces++ {
		first, err := u.load(ctx)
		if err != nil {
			return nil, err
		}
		parts := make([]*Selection, len(u.cursors))
		for k := range u.cursors {
			c, part := &u.cursors[k], &Selection{}
			var later []Series
			if first == nil || c == first {
				part.Series = c.rest
			} else {
				part.Series, later = u.split(c.rest, first.end)
			}
			parts[k] = part
			c.rest = later
			c.loaded = c != first
		}
		u.last = MergeSelections(parts).Series
	}
	return u.last, nil
}

// split separates the series whose position is at most end from the later ones.
func (u *streamUnion) split(list []Series, end []byte) (upTo, later []Series) {
	for _, s := range list {
		if CompareKeys(u.position(s), end) <= 0 {
			upTo = append(upTo, s)
		} else {
			later = append(later, s)
		}
	}
	return upTo, later
}

// load returns the cursor whose piece ends first, among those with further pieces, or nil if there is none.
func (u *streamUnion) load(ctx context.Context) (first *streamCursor, err error) {
	for k, stream := range u.streams {
		c := &u.cursors[k]
		if !c.loaded {
			if c.rest, err = stream.Piece(ctx, c.next); err != nil {
				return nil, err
			}
			c.next, c.loaded = c.next+1, true
			for i := 0; i < len(c.rest) && c.next < stream.Pieces; i++ {
				if at := u.position(c.rest[i]); CompareKeys(at, c.end) > 0 {
					c.end = append(c.end[:0], at...)
				}
			}
		}
		if c.next < stream.Pieces && (first == nil || CompareKeys(c.end, first.end) < 0) {
			first = c
		}
	}
	return first, nil
}

// position returns the key by which a series is assigned to a piece. It is valid until the next call.
func (u *streamUnion) position(s Series) []byte {
	key := s.Key()
	if u.together == "" {
		return key
	}
	u.key = AppendKeyWithout(u.key[:0], key, u.together)
	return u.key
}
