package live

import (
	"context"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// sampleFeed is the part of model.Feed that evaluations use.
type sampleFeed interface {
	Poll(dst *model.FeedBatch) error
	Close()
}

// context returns the context for the reads of the evaluation.
func (e *evaluation) context(ctx context.Context) context.Context {
	ctx = scope.Unrestricted(ctx) // Subscribe has checked its context, so a plan without a scope is unrestricted.
	return scope.With(e.key.allowance.Context(ctx), e.plan.scope)
}

// openFeed subscribes to the matching series within the scope of the evaluation. It uses the same matchers as
// query.Scoped, because the reader of a cluster finds the feeds of a selection by them.
func (e *evaluation) openFeed(ctx context.Context, req *model.FeedRequest) (sampleFeed, error) {
	selectors, err := e.plan.scope.Restrict(req.Matchers)
	if err != nil {
		return nil, err
	}
	u := &unionFeed{selectors: selectors}
	for _, ms := range selectors {
		part := *req
		part.Matchers = ms
		f, err := e.hub.feeder.Subscribe(ctx, &part)
		if err != nil {
			u.Close()
			return nil, err
		}
		if len(selectors) == 1 {
			return f, nil
		}
		u.feeds, u.ids = append(u.feeds, f), append(u.ids, map[uint32]uint32{})
	}
	return u, nil
}

// unionFeed has one feed per selector. A series is reported only by the first feed that it matches.
type unionFeed struct {
	selectors [][]*labels.Matcher
	feeds     []model.Feed
	ids       []map[uint32]uint32 // per feed: the number in the union of each series that it reports
	nextID    uint32
	batch     model.FeedBatch
}

// Poll is like model.Feed.Poll, but does not set Applied.
func (u *unionFeed) Poll(dst *model.FeedBatch) error {
	*dst = model.FeedBatch{Series: dst.Series[:0], Samples: dst.Samples[:0], Cut: math.MinInt64}
	for i, f := range u.feeds {
		b := &u.batch
		if err := f.Poll(b); err != nil {
			return err
		}
		for _, s := range b.Series {
			if !slices.ContainsFunc(u.selectors[:i], func(ms []*labels.Matcher) bool { return labels.Selector(ms).Matches(s.Labels) }) {
				u.ids[i][s.ID], dst.Series = u.nextID, append(dst.Series, model.FeedSeries{ID: u.nextID, Labels: s.Labels})
				u.nextID++
			}
		}
		for _, s := range b.Samples {
			if id, ok := u.ids[i][s.Series]; ok {
				s.Series = id
				dst.Samples = append(dst.Samples, s)
			}
		}
		dst.Matched, dst.Lost = dst.Matched+b.Matched, dst.Lost+b.Lost
		dst.Reset, dst.Lacks = dst.Reset || b.Reset, dst.Lacks || b.Lacks
		if dst.Cut = max(dst.Cut, b.Cut); b.Expired != 0 && (dst.Expired == 0 || b.Expired > dst.Expired) {
			dst.Expired = b.Expired
		}
	}
	return nil
}

// Close closes all feeds.
func (u *unionFeed) Close() {
	for _, f := range u.feeds {
		f.Close()
	}
}
