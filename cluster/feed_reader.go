package cluster

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
)

// FeedReader reads as Reader does, but for a Select whose matchers are those of open feeds of
// Feeder. That one reads each shard where the feed comes from. It returns once the feeds have been
// given all that it shows.
//
// A replica here may not have come to what its leader has since this node started. It is brought
// there first: a client that resumes would otherwise be sent less than it has. Select fails with
// model.ErrUnavailable while that can't be.
func (n *Node) FeedReader() model.Reader { return &feedReader{clusterReader: (*clusterReader)(n)} }

type feedReader struct{ *clusterReader }

// SelectAll implements model.Reader.
func (r *feedReader) SelectAll(ctx context.Context, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	return selectFed(ctx, (*Node)(r.clusterReader), reqs, r.clusterReader.SelectAll)
}

// SelectStreams implements model.StreamReader.
func (r *feedReader) SelectStreams(ctx context.Context, reqs []*model.SelectRequest, _ string) ([]*model.Stream, error) {
	return model.Streams(r.SelectAll(ctx, reqs))
}

// SelectSharded implements model.ShardedReader.
func (r *feedReader) SelectSharded(ctx context.Context, reqs []*model.SelectRequest) ([]*model.ShardedSelection, error) {
	return selectFed(ctx, (*Node)(r.clusterReader), reqs, r.clusterReader.SelectSharded)
}

// Changes implements model.ChangesReader: what is selected may come from any node.
func (*feedReader) Changes(context.Context, *model.ChangesRequest) *model.Changes { return nil }

// selectFed selects where the feeds come from that have the same series, and brings these as
// far as what was selected.
func selectFed[S interface{ Close() }](ctx context.Context, n *Node, reqs []*model.SelectRequest,
	sel func(context.Context, []*model.SelectRequest) ([]S, error),
) ([]S, error) {
	var feeds []*joinedFeed
	for _, req := range reqs {
		feeds = append(feeds, n.feeds.withMatchers(req.Matchers)...)
	}
	n.shards.AwaitSplit(ctx)
	p := n.readingFor(feeds)
	if err := n.catchUpWithLeaders(ctx, p.untold()); err != nil {
		return nil, err
	}
	sels, err := sel(context.WithValue(ctx, readingKey{}, p), reqs)
	if err != nil {
		return nil, err
	}
	for _, j := range feeds {
		if err := j.flush(ctx); err != nil {
			closeAll(sels)
			return nil, err
		}
	}
	return sels, nil
}

// readingFor returns a read that goes where feeds come from. Feeds may have a shard from different
// places, as while one after another moves. Such a shard is read at a node that comes first to what
// the leader has: only that has all that came before each of the feeds began.
func (n *Node) readingFor(feeds []*joinedFeed) *reading {
	p := &reading{n: n, wanted: Wanted{Level: Leader}, layout: n.replicas.Layout(), here: map[int]*group{}}
	p.mu.at = map[int]synced{}
	for _, g := range n.groupsFor(p.layout) {
		p.here[int(g.id)] = g
	}
	from := map[int][]synced{}
	for _, j := range feeds {
		j.sources(from)
	}
	for s, all := range from {
		first := all[0]
		same := !slices.ContainsFunc(all, func(x synced) bool { return x != first })
		if !same || first.name != n.name {
			delete(p.here, s)
		}
		if same && first.name != n.name {
			p.mu.at[s] = first
		}
	}
	return p
}

// untold returns the shards that the read finds here and that have never been what was
// committed at a known time.
func (p *reading) untold() (shards []int) {
	for s, g := range p.here {
		if g.id != wire.MetaGroup && g.neverCaughtUp() {
			shards = append(shards, s)
		}
	}
	return shards
}
