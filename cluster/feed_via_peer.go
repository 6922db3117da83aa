package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
)

// Feeds come via a peer while a leader is not heard, as reads do. But it is not each feed that
// finds out. The node knows of which shards its replicas don't hear the leader while another node's
// do.
//
//  1. It gets its own feeds of these shards from there.
//  2. The feeds that other nodes have of them here end, and are opened where more is heard.

// feedRoutes says from where the feeds of each shard come.
type feedRoutes struct {
	n      *Node
	shards atomic.Pointer[[]int] // those here whose feeds come from elsewhere
}

func newFeedRoutes(n *Node) *feedRoutes {
	r := &feedRoutes{n: n}
	r.shards.Store(&[]int{})
	return r
}

// run is the goroutine that looks for shards whose leaders are not heard here.
func (r *feedRoutes) run() {
	tick := time.NewTicker(viaPeerEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-r.n.ctx.Done():
			return
		}
		if found := r.findUnheard(); !slices.Equal(found, *r.shards.Load()) {
			r.n.opts.Logger.Debug("cluster: routing feeds through peers because the shard leaders are unreachable", "shards", found)
			r.shards.Store(&found)
			r.n.clusterMap.Raise() // which feeds follow
		}
	}
}

// findUnheard returns the shards whose feeds are to come from elsewhere, sorted. One of
// them remains so while its leader is not heard, if any other node is.
func (r *feedRoutes) findUnheard() []int {
	ctx, cancel := context.WithTimeout(r.n.ctx, r.n.opts.CommitTimeout) // a link that is silent ends sooner
	defer cancel()
	found := []int{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, g := range r.n.shards.readableGroups() {
		if g.id == wire.MetaGroup || !g.unheard(r.n.ageClock.Now()) {
			continue
		}
		wg.Go(func() {
			if r.viaPeer(int(g.id)) && r.hearsHolder(g.id) || r.heardElsewhere(ctx, g) {
				mu.Lock()
				defer mu.Unlock()
				found = append(found, int(g.id))
			}
		})
	}
	wg.Wait()
	slices.Sort(found)
	return found
}

// heardElsewhere tells whether another node comes to what a shard's leader has, while
// this one hears nothing of it.
func (r *feedRoutes) heardElsewhere(ctx context.Context, g *group) bool {
	p := &reading{n: r.n, wanted: Wanted{Level: Leader}}
	_, err := p.syncAt(ctx, []int{int(g.id)})
	return err == nil && staysUnheard(g)
}

// staysUnheard gives a leader the time to be heard. It may just have been elected, and a follower
// knows how fresh it is only from the second heartbeat on.
func staysUnheard(g *group) bool {
	ctx, cancel := context.WithTimeout(g.ctx, g.node.opts.livenessTimeout())
	defer cancel()
	for g.unheard(g.node.ageClock.Now()) {
		if peers.Pause(ctx) != nil {
			return g.ctx.Err() == nil
		}
	}
	return false
}

// hearsHolder tells whether there is a connection to another node that holds a shard.
func (r *feedRoutes) hearsHolder(shard uint64) bool {
	return slices.ContainsFunc(r.n.clusterMap.Holders(shard), func(name string) bool { return name != r.n.name && r.n.peers.Link(name).Up() })
}

// viaPeer tells whether feeds of a shard come from elsewhere although it lies here. That ends as
// soon as its leader is heard: the next look may be seconds away, and no other node may serve them.
func (r *feedRoutes) viaPeer(shard int) bool {
	if !slices.Contains(*r.shards.Load(), shard) {
		return false
	}
	return r.n.anyUnheard([]int{shard})
}

// split is locateShards for feeds.
func (r *feedRoutes) split() (here, elsewhere []int) {
	here, elsewhere = r.n.locateShards(r.n.replicas.Len())
	here = slices.DeleteFunc(here, func(s int) bool {
		if !r.viaPeer(s) {
			return false
		}
		elsewhere = append(elsewhere, s)
		return true
	})
	return here, elsewhere
}

// serves tells whether feeds of all of these shards may come from here.
func (r *feedRoutes) serves(shards []int) bool {
	return r.n.holdsAll(shards) && !slices.ContainsFunc(shards, r.viaPeer)
}
