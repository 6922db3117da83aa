package engine

import (
	"context"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/labelcount"
	"github.com/strandline-db/strandline/shard/model/metaowner"
)

var (
	_ model.Reader = (*DB)(nil)
	_ model.Reader = (*part)(nil)
)

// part reads some of the shards.
type part struct {
	db     *DB
	shards []*shard.Shard
	layout model.Layout // that the reader expects; zero if it accepts any
	// regexpBytes is the memory that each concurrent search of a shard needs to run regular expressions; see forRequests.
	regexpBytes int64
}

// Placement implements model.Reader.
func (p *part) Placement() model.Placement { return p.db.Placement() }

// fanOut calls fn in parallel with the index of each shard in the part, and returns the first error.
func fanOut[T any](ctx context.Context, p *part, fn func(context.Context, int) (T, error)) ([]T, error) {
	out := make([]T, len(p.shards))
	return out, p.each(ctx, true, func(ctx context.Context, i int) (err error) {
		out[i], err = fn(ctx, i)
		return err
	})
}

// selectWhole returns a stream of one piece for each request.
func (p *part) selectWhole(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Stream, error) {
	p, parts, err := p.fixNonEmpty(ctx, reqs)
	if err != nil {
		return nil, err
	}
	if err := p.fill(ctx, parts, reqs); err != nil {
		return nil, err
	}

	out := make([]*model.Stream, len(reqs))
	for k := range reqs {
		out[k] = p.ordered(parts, k, reqs[k]).Stream()
	}
	return out, nil
}

// fixNonEmpty is like fix, but returns only the shards that may have matching series, with their selections.
func (p *part) fixNonEmpty(ctx context.Context, reqs []*model.SelectRequest) (*part, [][]*shard.Selection, error) {
	if ctx.Err() != nil { // no shard may be left to report it
		return nil, nil, context.Cause(ctx)
	}
	parts, err := p.fixWith(shard.Held.FixUnlessEmpty, reqs)
	if err != nil {
		return nil, nil, err
	}

	remaining := &part{db: p.db, layout: p.layout}
	for i, x := range parts {
		if x != nil {
			remaining.shards = append(remaining.shards, p.shards[i])
		}
	}
	return remaining, slices.DeleteFunc(parts, func(x []*shard.Selection) bool { return x == nil }), nil
}

// ordered joins the filled selections of all shards for the request with a number.
func (p *part) ordered(parts [][]*shard.Selection, k int, req *model.SelectRequest) *model.Selection {
	all := make([]model.Series, 0, series(parts, k))
	for _, x := range parts {
		all = append(all, x[k].Series...)
	}
	return &model.Selection{Series: inOrder(all, p.order(parts, k, req, all)), Release: p.releaser(parts, k)}
}

func inOrder(all []model.Series, order []int32) []model.Series {
	out := make([]model.Series, len(all))
	for i, at := range order {
		out[i] = all[at]
	}
	return out
}

// Changes implements model.Reader. The shards are asked one after the other: what comes
// meanwhile may be among the changes or not.
func (p *part) Changes(_ context.Context, req *model.ChangesRequest) *model.Changes {
	c := &model.Changes{Revision: make(model.Revision, len(p.shards))}
	for i, s := range p.shards {
		since := uint64(math.MaxUint64)
		if len(req.Since) == len(p.shards) {
			since = req.Since[i]
		}
		c.Revision[i] = s.Changes(since, req, c)
	}
	if len(req.Since) != len(p.shards) || p.db.checkReadable() != nil { // a cache must not hide the error
		c.Times = []model.TimeRange{req.Within}
	}
	return c
}

// fill finds the series of all selections, and closes the selections if it fails.
func (p *part) fill(ctx context.Context, parts [][]*shard.Selection, reqs []*model.SelectRequest) error {
	p = p.forRequests(reqs...)
	ctx, read := p.db.opts.Budget.Ensure(ctx)
	defer read.Close()
	matches, err := p.find(ctx, parts, len(reqs))
	if err == nil {
		err = p.fillSome(ctx, parts, reqs, isLarge(matches), func(int) bool { return true })
	}
	if err != nil {
		p.releaseAll(parts, reqs)
	}
	return err
}

// fillSome fills the selections for those of the requests whose numbers are wanted.
func (p *part) fillSome(ctx context.Context, parts [][]*shard.Selection, reqs []*model.SelectRequest, parallel bool, wanted func(k int) bool) error {
	// Take of all shards first: until then writes keep for the selections what they change.
	for _, step := range []func(*shard.Selection, context.Context) error{(*shard.Selection).Take, (*shard.Selection).Fill} {
		if err := p.each(ctx, parallel, func(ctx context.Context, i int) (err error) {
			for k, x := range parts[i] {
				if err == nil && wanted(k) {
					err = step(x, ctx)
				}
			}
			return err
		}); err != nil {
			return err
		}
	}
	for k, req := range reqs {
		if err := req.Allows(series(parts, k)); err != nil {
			return err
		}
	}
	return nil
}

func (p *part) releaseAll(parts [][]*shard.Selection, reqs []*model.SelectRequest) {
	for k := range reqs {
		p.releaser(parts, k)()
	}
}

// series counts those of all shards for the request with a number.
func series(parts [][]*shard.Selection, k int) (n int) {
	for _, x := range parts {
		n += len(x[k].Series)
	}
	return n
}

// releaser returns what closes the selections of all shards for the request with a number.
func (p *part) releaser(parts [][]*shard.Selection, k int) func() {
	return func() {
		for _, x := range parts {
			if x == nil {
				continue
			}
			if err := x[k].Close(); err != nil {
				p.db.opts.Logger.Error("failed to close a block", "err", err)
			}
		}
	}
}

// fix creates the selections of each shard for each request. They show one instant of all shards if these share a
// log. Shards with a log each are not held for each other.
func (p *part) fix(reqs []*model.SelectRequest) ([][]*shard.Selection, error) {
	return p.fixWith(shard.Held.Fix, reqs)
}

// fixWith is fix with a function that creates the selections of one shard, and may return nil.
func (p *part) fixWith(fix func(shard.Held, []*model.SelectRequest) []*shard.Selection, reqs []*model.SelectRequest) ([][]*shard.Selection, error) {
	out := make([][]*shard.Selection, len(p.shards))
	var err error
	fixShard := func(i int, held shard.Held) {
		partition := p.shards[i].Partition() // cannot change while the shard is held
		out[i] = fix(held, reqs)
		if err == nil && len(reqs) > 0 {
			err = p.verify(i, partition)
		}
	}
	if p.db.opts.Replicate != nil {
		for i, s := range p.shards {
			fixShard(i, s.Hold())
		}
	} else {
		for i, held := range p.hold() {
			fixShard(i, held)
		}
	}
	if err != nil {
		p.releaseAll(out, reqs)
		return nil, err
	}
	return out, nil
}

// hold holds all shards at an instant at which no batch is applied.
func (p *part) hold() []shard.Held {
	held := make([]shard.Held, len(p.shards))
	p.db.applying.Lock()
	defer p.db.applying.Unlock()
	for i, s := range p.shards {
		held[i] = s.Hold()
	}
	return held
}

// LabelNames implements model.Reader.
func (p *part) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	return p.forRequests(orAll(req)).lookUp(ctx, shard.LookUpNames(orAll(req)))
}

// LabelValues implements model.Reader.
func (p *part) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	return p.forRequests(orAll(req)).lookUp(ctx, shard.LookUpValues(name, orAll(req)))
}

// lookUp searches the first shard before the others, which then skip most names or values.
func (p *part) lookUp(ctx context.Context, lookup *shard.LabelLookup) ([]string, error) {
	ctx, read := p.db.opts.Budget.Ensure(ctx)
	defer read.Close()
	err := p.each(ctx, false, func(ctx context.Context, i int) error {
		return p.readVerified(i, func(s *shard.Shard) error { return lookup.Add(ctx, s) })
	})
	if err != nil {
		return nil, err
	}
	return lookup.Result(), nil
}

// CountLabels implements model.Reader.
func (p *part) CountLabels(ctx context.Context, reqs []*model.SelectRequest, without string) (*model.LabelCounts, error) {
	ctx, read := p.db.opts.Budget.Ensure(ctx)
	defer read.Close()
	if without != "" && without != p.db.set.PairLabel { // Series that count as one may be in different shards.
		return labelcount.Selected(ctx, p.SelectStreams, reqs, without)
	}

	if err := p.verifyAll(); err != nil {
		return nil, err
	}
	counts, err := shard.CountLabels(ctx, p.shards, reqs, without)
	if err != nil {
		return nil, err
	}
	return counts, p.verifyAll()
}

// Exemplars implements model.Reader.
func (p *part) Exemplars(ctx context.Context, req *model.SelectRequest) ([]model.SeriesExemplars, error) {
	ctx, read := p.db.opts.Budget.Ensure(ctx)
	defer read.Close()

	parts := make([][]model.SeriesExemplars, len(p.shards))
	err := p.forRequests(orAll(req)).each(ctx, false, func(ctx context.Context, i int) error {
		return p.readVerified(i, func(s *shard.Shard) (err error) {
			parts[i], err = s.Exemplars(ctx, orAll(req))
			return err
		})
	})

	out := slices.Concat(parts...)
	slices.SortFunc(out, func(a, b model.SeriesExemplars) int { return labels.Compare(a.Labels, b.Labels) })
	return out, err
}

// Metadata implements model.Reader.
func (p *part) Metadata(ctx context.Context, metric string) ([]model.Metadata, error) {
	return p.db.Metadata(ctx, metric)
}

// Metadata implements model.Reader.
func (db *DB) Metadata(ctx context.Context, metric string) ([]model.Metadata, error) {
	if err := db.checkReadable(); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	return db.meta.Reported(metric, metaowner.Of(ctx)), nil
}
