package reads

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// FeedReader implements cluster.Node.FeedReader. It does not preserve data, because the series may come from other
// replicas than those for which Changes and Scatter are valid.
func (svc *Service) FeedReader() model.Reader {
	return model.Wrap(svc.Reader(), model.Middleware{Select: svc.selectFed})
}

// selectFed is a model.Middleware that selects from the sources of the feeds with the same matchers, and then waits
// until those feeds include the selected samples. It does not divide the selections.
func (svc *Service) selectFed(ctx context.Context, reqs []*model.SelectRequest, _ model.SelectFunc) ([]*model.Stream, error) {
	var feeds []*mergedFeed
	for _, req := range reqs {
		feeds = append(feeds, svc.feeds.withMatchers(req.Matchers)...)
	}
	svc.opts.Locator.AwaitSplit(ctx)
	p := svc.readForFeeds(feeds)
	if err := svc.catchUpWithLeaders(ctx, p.unsyncedLocal()); err != nil {
		return nil, err
	}
	streams, err := svc.Reader().SelectStreams(context.WithValue(ctx, readKey{}, p), reqs, model.StreamOptions{Whole: true})
	if err != nil {
		return nil, err
	}
	for _, j := range feeds {
		if err := j.flush(ctx); err != nil {
			model.CloseStreams(streams)
			return nil, err
		}
	}
	return streams, nil
}

// readForFeeds returns a read that uses the sources of some feeds. These may differ for a shard, for example while
// the feeds follow a move. Such a shard is read from a node that first catches up with the leader, because only
// that has all samples from before the start of each feed.
func (svc *Service) readForFeeds(feeds []*mergedFeed) *Read {
	p := &Read{svc: svc, wanted: topology.Freshness{Level: topology.Leader}, layout: svc.opts.Replicas.Layout(), local: map[int]Replica{}}
	p.mu.at = map[int]Source{}
	for _, g := range svc.replicasFor(p.layout) {
		p.local[int(g.ID())] = g
	}
	from := map[int][]Source{}
	for _, j := range feeds {
		j.sources(from)
	}
	for s, all := range from {
		first := all[0]
		same := !slices.ContainsFunc(all, func(x Source) bool { return x != first })
		if !same || first.Node != svc.name {
			delete(p.local, s)
		}
		if same && first.Node != svc.name {
			p.mu.at[s] = first
		}
	}
	return p
}

// unsyncedLocal returns the local shards of the read that have not caught up with a leader since they started.
func (p *Read) unsyncedLocal() (shards []int) {
	for s, g := range p.local {
		if g.ID() != wire.MetaGroup && g.NeverCaughtUp() {
			shards = append(shards, s)
		}
	}
	return shards
}

// FeedSources returns the sources of all open feeds, by shard.
func (svc *Service) FeedSources() map[int][]Source {
	svc.feeds.mu.Lock()
	defer svc.feeds.mu.Unlock()
	from := map[int][]Source{}
	for j := range svc.feeds.mu.open {
		j.sources(from)
	}
	return from
}
