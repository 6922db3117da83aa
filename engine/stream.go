package engine

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

var _ model.StreamReader = (*part)(nil)

const (
	// fewestPieces is how many pieces a selection must make to be divided. A smaller one is faster
	// whole, since its order is remembered.
	fewestPieces = 16
	// sampledOfPiece is how many keys are looked at for each piece, to make pieces of about one size.
	sampledOfPiece = 16
	// placesOfSeries is in how many blocks a series is taken to lie, where that is not known.
	placesOfSeries = 8
	// parallelMatches is the number of matches above which filling is known to take longer than parallelAfter.
	parallelMatches = 512
)

// SelectStreams implements model.StreamReader.
func (p *part) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, together string) (_ []*model.Stream, err error) {
	parts, err := p.fix(reqs)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			p.releaseAll(parts, reqs)
		}
	}()
	unlabelled := make([]bool, len(reqs))
	for k := range reqs {
		unlabelled[k] = together != "" && !slices.ContainsFunc(parts, func(x []*shard.Selection) bool { return x[k].MayHave(together) })
	}
	matches, err := p.find(ctx, parts, len(reqs))
	if err != nil {
		return nil, err
	}
	out := make([]*model.Stream, len(reqs))
	for k, req := range reqs {
		without, m := together, matches[k]
		if req.Names(together) {
			without = ""
		}
		pieces := max(m.MostInOne, m.All/placesOfSeries) / p.db.opts.PieceSeries
		if pieces < 2 || pieces < fewestPieces && !req.Limited() || req.Allows(m.MostInOne) != nil || // it may be refused before any work is done
			slices.ContainsFunc(parts, func(x []*shard.Selection) bool { return !x[k].Divisible(without) }) {
			continue
		}
		if out[k], err = p.divide(ctx, parts, k, max(1, m.All/pieces/sampledOfPiece), without); err != nil {
			return nil, err
		}
		if req.Limited() {
			if err := truncate(ctx, out[k], req.Limit, without); err != nil {
				return nil, err
			}
			for _, x := range parts {
				x[k].EndSnapshot()
			}
		}
	}
	parallel := slices.ContainsFunc(matches, func(m shard.Matches) bool { return m.All > parallelMatches })
	if err := p.fillSome(ctx, parts, reqs, parallel, func(k int) bool { return out[k] == nil }); err != nil {
		return nil, err
	}
	for k, req := range reqs {
		if out[k] == nil {
			out[k] = p.ordered(parts, k, req).Stream()
		}
		out[k].Unlabelled = unlabelled[k]
	}
	return out, nil
}

// find returns the matches of each request in all shards.
func (p *part) find(ctx context.Context, parts [][]*shard.Selection, requests int) ([]shard.Matches, error) {
	byShard := make([]shard.Matches, len(parts)*requests)
	err := p.each(ctx, false, func(ctx context.Context, i int) (err error) {
		for k := 0; k < requests && err == nil; k++ {
			byShard[i*requests+k], err = parts[i][k].Find(ctx)
		}
		return err
	})
	sum := make([]shard.Matches, requests)
	for i, m := range byShard {
		sum[i%requests].MostInOne += m.MostInOne
		sum[i%requests].All += m.All
	}
	return sum, err
}

// divide makes the stream for the request with a number. All shards divide at the same keys, taken
// from one in every so many matches. So a piece of the whole is that piece of each shard.
func (p *part) divide(ctx context.Context, parts [][]*shard.Selection, k, every int, without string) (*model.Stream, error) {
	samples, err := fanOut(ctx, p, func(ctx context.Context, i int) ([][]byte, error) { return parts[i][k].Sample(ctx, every) })
	if err != nil {
		return nil, err
	}
	bounds := boundsOf(slices.Concat(samples...), without)
	labelled, err := fanOut(ctx, p, func(ctx context.Context, i int) (bool, error) { return parts[i][k].Divide(ctx, bounds, without) })
	if err != nil {
		return nil, err
	}
	return &model.Stream{Pieces: len(bounds) + 1, Labelled: slices.Contains(labelled, true), Release: p.releaser(parts, k),
		Piece: func(ctx context.Context, piece int) ([]model.Series, error) {
			lists, err := fanOut(ctx, p, func(ctx context.Context, i int) ([]model.KeyedSeries, error) { return parts[i][k].Piece(ctx, piece) })
			if err != nil {
				return nil, err
			}
			all := slices.Concat(lists...)
			return inOrder(all, model.Order(all)), nil
		}}, nil
}

// truncate reduces a divided stream to one piece that has its first limit series. Series that differ
// only in the label without count as one.
func truncate(ctx context.Context, s *model.Stream, limit int, without string) error {
	var all []model.KeyedSeries
	for i, distinct := 0, 0; i < s.Pieces && distinct < limit; i++ {
		list, err := s.Piece(model.KeepPieces(ctx), i)
		if err != nil {
			return err
		}
		seen := map[string]bool{}
		for _, x := range list {
			k := x.(model.KeyedSeries)
			if all = append(all, k); s.Labelled {
				seen[string(model.AppendKeyWithout(nil, k.Key(), without))] = true
			}
		}
		if distinct += len(seen); !s.Labelled {
			all, distinct = all[:min(len(all), limit)], len(all)
		}
	}
	first := inOrder(all, model.Order(all))
	s.Pieces, s.Piece = 1, func(context.Context, int) ([]model.Series, error) { return first, nil }
	return nil
}

// boundsOf picks from a sample the keys at which pieces begin.
func boundsOf(sample [][]byte, without string) [][]byte {
	if without != "" {
		for i, key := range sample {
			sample[i] = model.AppendKeyWithout(nil, key, without)
		}
	}
	slices.SortFunc(sample, model.CompareKeys)
	var bounds [][]byte
	for i := sampledOfPiece; i < len(sample); i += sampledOfPiece {
		bounds = append(bounds, sample[i])
	}
	return bounds
}
