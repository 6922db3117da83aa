package engine

import (
	"context"
	"slices"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// fewestPieces is the number of pieces from which a selection is divided even if it fits in memory. A
	// smaller one is faster whole, because its order is cached.
	fewestPieces = 16
	// pieceShare is the inverse of the share of a read's memory that one piece of each selection uses in
	// total. A selection is divided if it makes at least two such pieces.
	pieceShare = 16
	// snapshotPieces is the memory, in pieces, for the old state of the series that are written to meanwhile.
	snapshotPieces = pieceShare / 2
	// minPieceBytes keeps a read with little memory from making a piece of every few series.
	minPieceBytes = 256 << 10
	// sizeSamples is the number of keys from which the size of a selection is estimated.
	sizeSamples = 32
	// largeMatchBytes is assumed for each match, to avoid that estimate for a selection that fits anyway.
	largeMatchBytes = 8 << 10
	// sampledOfPiece is how many keys are looked at for each piece, to make pieces of about one size.
	sampledOfPiece = 16
	// placesOfSeries is in how many blocks a series is taken to lie, where that is not known.
	placesOfSeries = 8
	// parallelMatches is the number of matches above which filling is known to take longer than parallelAfter.
	parallelMatches = 512
)

// SelectStreams implements model.Reader.
func (p *part) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, opts model.StreamOptions) ([]*model.Stream, error) {
	if opts.Whole {
		return p.selectWhole(ctx, reqs)
	}
	return p.selectInPieces(ctx, reqs, opts.Together)
}

// selectInPieces returns a stream for each request, and divides the large selections.
func (p *part) selectInPieces(ctx context.Context, reqs []*model.SelectRequest, together string) (_ []*model.Stream, err error) {
	ctx, read := p.db.opts.Budget.Ensure(ctx)
	defer read.Close()
	held := len(p.shards)
	p, parts, err := p.fixForStreams(ctx, reqs)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			p.releaseAll(parts, reqs)
		}
	}()
	absent := make([]struct{ together, types bool }, len(reqs))
	for k, req := range reqs {
		lack := func(name string) bool {
			return !slices.ContainsFunc(parts, func(x []*shard.Selection) bool { return x[k].MayHave(name) })
		}
		absent[k].together = together != "" && lack(together)
		absent[k].types = len(req.Narrowed) > 0 && lack(commonmodel.MetricTypeLabel) && lack(commonmodel.MetricUnitLabel)
	}
	p = p.forRequests(reqs...)
	matches, err := p.find(ctx, parts, len(reqs))
	if err != nil {
		return nil, err
	}
	out, pieceBytes := make([]*model.Stream, len(reqs)), pieceBytesOf(budget.Of(ctx), matches)
	if len(reqs) > 0 && reqs[0].Merged {
		pieceBytes = max(minPieceBytes, pieceBytes/int64(len(p.db.shards()))*int64(held))
	}
	for k, req := range reqs {
		without, m := together, matches[k]
		if req.Names(together) {
			without = ""
		}
		if req.Allows(m.MostInOne) != nil || // it may be rejected before any work is done
			slices.ContainsFunc(parts, func(x []*shard.Selection) bool { return !x[k].Divisible(without) }) {
			continue
		}
		if req.Limited() && (without == "" || absent[k].together) {
			if out[k], err = p.selectFirst(ctx, parts, k, req.Limit, m, pieceBytes); err != nil {
				return nil, err
			}
			if out[k] != nil {
				continue
			}
		}

		bytes, err := p.estimate(ctx, parts, k, m.All, pieceBytes)
		if err != nil {
			return nil, err
		}
		pieces := max(m.MostInOne, m.All/placesOfSeries) / p.db.opts.PieceSeries
		if pieces < fewestPieces && !req.Limited() && bytes < 2*pieceBytes {
			continue
		}
		if pieces = max(pieces, int(bytes/pieceBytes)); pieces < 2 {
			continue
		}
		if out[k], err = p.divide(ctx, parts, k, max(1, m.All/pieces/sampledOfPiece), pieceBytes, without); err != nil {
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
	if err := p.fillSome(ctx, parts, reqs, isLarge(matches), func(k int) bool { return out[k] == nil }); err != nil {
		return nil, err
	}
	for k, req := range reqs {
		if out[k] == nil {
			out[k] = p.ordered(parts, k, req).Stream()
		}
		out[k].Unlabelled, out[k].Untyped = absent[k].together, absent[k].types
	}
	return out, nil
}

// fixForStreams is like fix, but returns only the shards that may have matching series. A narrowed request needs all
// shards, because Stream.Untyped also describes the series that its added matchers omit.
func (p *part) fixForStreams(ctx context.Context, reqs []*model.SelectRequest) (*part, [][]*shard.Selection, error) {
	if slices.ContainsFunc(reqs, func(req *model.SelectRequest) bool { return len(req.Narrowed) > 0 }) {
		parts, err := p.fix(reqs)
		return p, parts, err
	}
	return p.fixNonEmpty(ctx, reqs)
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

// isLarge reports whether any request has enough matches to fill its selections in parallel.
func isLarge(matches []shard.Matches) bool {
	return slices.ContainsFunc(matches, func(m shard.Matches) bool { return m.All > parallelMatches })
}

// pieceBytesOf returns the size of a piece for selections that a read holds at the same time.
func pieceBytesOf(read *budget.Read, matches []shard.Matches) int64 {
	selections := int64(0)
	for _, m := range matches {
		if m.All > 0 {
			selections++
		}
	}
	return max(minPieceBytes, read.Remaining()/pieceShare/max(1, selections))
}

// estimate returns the memory that request k may need if it is not divided, or 0 if it is too small for
// two pieces in any case.
func (p *part) estimate(ctx context.Context, parts [][]*shard.Selection, k, matches int, pieceBytes int64) (int64, error) {
	if int64(matches)*largeMatchBytes < 2*pieceBytes {
		return 0, nil
	}
	every := max(1, matches/sizeSamples)
	keys, err := p.sample(ctx, parts, k, every)
	if err != nil || len(keys) == 0 {
		return 0, err
	}
	sum := int64(0)
	for _, key := range keys {
		sum += int64(shard.MatchBytes(key))
	}
	return sum / int64(len(keys)) * int64(matches), nil
}

// sample returns the keys of about one in every so many matches of request k.
func (p *part) sample(ctx context.Context, parts [][]*shard.Selection, k, every int) ([][]byte, error) {
	samples := make([][][]byte, len(parts))
	err := p.each(ctx, false, func(ctx context.Context, i int) (err error) {
		samples[i], err = parts[i][k].Sample(ctx, every)
		return err
	})
	return slices.Concat(samples...), err
}

// divide returns the stream for request k. All shards divide at the same keys, which are chosen from one
// in every so many matches, so a piece of the stream consists of that piece of each shard.
func (p *part) divide(ctx context.Context, parts [][]*shard.Selection, k, every int, pieceBytes int64, without string) (*model.Stream, error) {
	keys, err := p.sample(ctx, parts, k, every)
	if err != nil {
		return nil, err
	}
	bounds := boundsOf(keys, pieceBytes/int64(every), without)
	limit := shard.NewSnapshotLimit(snapshotPieces * pieceBytes / int64(len(parts)))
	for _, x := range parts {
		x[k].LimitSnapshot(limit)
	}
	labelled, err := fanOut(ctx, p, func(ctx context.Context, i int) (bool, error) { return parts[i][k].Divide(ctx, bounds, without) })
	if err != nil {
		return nil, err
	}
	return &model.Stream{Pieces: len(bounds) + 1, Labelled: slices.Contains(labelled, true), Release: p.releaser(parts, k),
		Piece: func(ctx context.Context, piece int) ([]model.Series, error) {
			lists, err := fanOut(ctx, p, func(ctx context.Context, i int) ([]model.Series, error) { return parts[i][k].Piece(ctx, piece) })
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
	var all []model.Series
	for i, distinct := 0, 0; i < s.Pieces && distinct < limit; i++ {
		list, err := s.Piece(model.KeepPieces(ctx), i)
		if err != nil {
			return err
		}
		seen := map[string]bool{}
		for _, x := range list {
			all = append(all, x)
			if s.Labelled {
				seen[string(model.AppendKeyWithout(nil, x.Key(), without))] = true
			}
		}
		distinct += len(seen)
		if !s.Labelled {
			distinct = len(all)
			all = all[:min(len(all), limit)]
		}
	}
	first := inOrder(all, model.Order(all))
	s.Pieces = 1
	s.Piece = func(context.Context, int) ([]model.Series, error) { return first, nil }
	return nil
}

// boundsOf chooses from a sample the keys at which pieces begin. A piece ends after sampledOfPiece keys, or
// earlier if they are large and need maxBytes.
func boundsOf(sample [][]byte, maxBytes int64, without string) [][]byte {
	if without != "" {
		for i, key := range sample {
			sample[i] = model.AppendKeyWithout(nil, key, without)
		}
	}
	slices.SortFunc(sample, model.CompareKeys)
	var bounds [][]byte
	keys, bytes := 0, int64(0)
	for _, key := range sample {
		if keys == sampledOfPiece || bytes >= maxBytes {
			bounds = append(bounds, key)
			keys, bytes = 0, 0
		}
		keys++
		bytes += int64(shard.MatchBytes(key))
	}
	return bounds
}
