package engine

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// samplesPerLimit is the expected number of sampled keys among as many series as the limit of a request.
	samplesPerLimit = 4
	// boundSample is the position of the sampled key up to which selectFirst selects. It is unlikely that fewer series
	// than the limit precede it.
	boundSample = 4 * samplesPerLimit
	// minSampledLimit keeps a small limit from making the sample large.
	minSampledLimit = 100
)

// selectFirst returns a stream of the first limit series of request k, without copying most of the others. It estimates
// from a sample where these series end. It returns nil if there are too few matches for that to pay, or if the estimate was
// too low. The series must not have the label that keeps series together.
func (p *part) selectFirst(ctx context.Context, parts [][]*shard.Selection, k, limit int, m shard.Matches, pieceBytes int64) (*model.Stream, error) {
	const selectedPerLimit = boundSample / samplesPerLimit
	sampledLimit := max(limit, minSampledLimit)
	if m.MostInOne/(4*selectedPerLimit) < sampledLimit {
		return nil, nil
	}

	places := m.All / m.MostInOne
	every := sampledLimit * places / samplesPerLimit
	keys, err := p.sample(ctx, parts, k, every)
	if err != nil || len(keys) <= boundSample {
		return nil, err
	}
	slices.SortFunc(keys, model.CompareKeys)

	// More than a piece is cheaper to divide, because only the series up to the limit are then kept.
	bytes := int64(0)
	for _, key := range keys[:boundSample] {
		bytes += int64(every) * int64(shard.MatchBytes(key))
	}
	if bytes > pieceBytes {
		return nil, nil
	}

	lists := make([][]model.Series, len(parts))
	err = p.each(ctx, false, func(ctx context.Context, i int) (err error) {
		lists[i], err = parts[i][k].UpTo(ctx, keys[boundSample])
		return err
	})
	all := slices.Concat(lists...)
	if err != nil || len(all) < limit {
		return nil, err
	}

	for _, x := range parts {
		x[k].EndSnapshot()
	}
	first := &model.Selection{Series: inOrder(all, model.Order(all))[:limit], Release: p.releaser(parts, k)}
	return first.Stream(), nil
}
