package exec

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/increments"
	"github.com/strandline-db/strandline/shard/model"
)

// selection is the series that the storage has returned for a selector.
type selection struct {
	of      *parser.VectorSelector
	req     *model.SelectRequest
	stream  *model.Stream
	pieces  int            // that have been taken from the stream
	series  int            // in those pieces
	list    []model.Series // the unread series of the last of them
	first   []model.Series // all series, if the stream has one piece
	tally   *tally         // nil if the Prometheus engine counts the samples
	read    int64          // samples, as the tally counts them
	sources sources
	part    *Trace // that the selector belongs to; nil unless a trace is requested

	filters        []seriesFilter
	computed       bool // it is narrowed below an operation; see origin
	assumesUntyped bool // it is narrowed in a way that typed series would invalidate
	claimed        bool // it has started, or another node computes its series

	prior      priorSelection
	increments *increments.Reader // nil unless the function reads increments
}

// closeEarlier releases the series that were selected before the time range.
func (s *selection) closeEarlier() {
	if s.prior.sel != nil {
		s.prior.sel.Close()
	}
	if s.increments != nil {
		s.increments.Close()
	}
}

// requestSet is a list of distinct requests. The zero value is empty.
type requestSet struct {
	list      []*model.SelectRequest
	positions table // by a hash of the request
}

// add appends a request unless the list has an equal one, and returns its position.
func (s *requestSet) add(req *model.SelectRequest) int {
	hash := combineFingerprints(uint64(req.MinT), uint64(req.MaxT))
	for _, m := range req.Matchers {
		hash = combineFingerprints(hash, model.Fingerprint(model.KeyBytes(m.Name))+uint64(m.Type))
		hash = combineFingerprints(hash, model.Fingerprint(model.KeyBytes(m.Value)))
	}

	for {
		position, isNew := s.positions.number(hash)
		if isNew {
			s.list = append(s.list, req)
		}
		if isNew || s.list[position].Equal(req) {
			return position
		}
		hash += 2 // The table ignores the lowest bit.
	}
}

// selectAll looks up the series of all selectors in one snapshot, each distinct request once.
func (ev *evaluation) selectAll(ctx context.Context) ([]*model.Stream, error) {
	if len(ev.selectors) == 0 {
		return nil, nil
	}

	var reqs requestSet
	of := make([]int, len(ev.selectors))
	for i, s := range ev.selectors {
		of[i] = reqs.add(s.req)
	}

	sels, err := ev.q.Reader.SelectStreams(ctx, reqs.list, model.StreamOptions{})
	if err != nil {
		return nil, fmt.Errorf("expanding series: %w", err)
	}
	for i, s := range ev.selectors {
		s.stream = sels[of[i]]
		if err := s.take(ctx); err != nil { // usually the only piece, which counts even if it is not read
			model.CloseStreams(sels)
			return nil, err
		}
		if s.stream.Pieces == 1 {
			s.first = s.list
		}
	}
	return sels, nil
}

// more reports whether the stream has further pieces.
func (s *selection) more() bool { return s.pieces < s.stream.Pieces }

// take replaces s.list with the next piece.
func (s *selection) take(ctx context.Context) (err error) {
	s.list = nil // it can be collected while the next piece is made
	if s.list, err = s.stream.Piece(ctx, s.pieces); err == nil {
		err = s.req.Allows(s.series + len(s.list))
	}
	if err != nil {
		return expandingError(ctx, err)
	}
	s.pieces, s.series = s.pieces+1, s.series+len(s.list)
	if s.tally != nil {
		s.tally.IncrementSeries(int64(len(s.list)))
	}
	return nil
}

// expandingError returns the error for a piece that could not be read, as the Prometheus engine words it.
func expandingError(ctx context.Context, err error) error {
	return cmp.Or(done(ctx), fmt.Errorf("expanding series: %w", err))
}

// unread reports whether any series is left. If so, s.list is not empty.
func (s *selection) unread(ctx context.Context) (bool, error) {
	for len(s.list) == 0 && s.more() {
		if err := s.take(ctx); err != nil {
			return false, err
		}
	}
	return len(s.list) > 0, nil
}

// whole returns the current piece and all later ones.
func (s *selection) whole(ctx context.Context) ([]model.Series, error) {
	all := slices.Clip(s.list)
	for s.more() {
		if err := s.take(model.KeepPieces(ctx)); err != nil {
			return nil, err
		}
		all = append(all, s.list...)
	}
	return all, nil
}
