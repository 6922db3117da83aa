package reads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

type readKey struct{}

// Read is the state of one read: its requirements, and the replica that serves each shard.
type Read struct {
	svc    *Service
	wanted topology.Freshness
	layout model.Layout // see split.go
	// local holds the replicas that Sync has waited for, and is nil without a Sync. A replica that became usable only
	// afterwards is not used.
	local map[int]Replica
	// bypassed are the shards with a usable local replica for which Sync chose a fresher remote one.
	bypassed []int
	// age is the maximum staleness of the data so far, in nanoseconds, or UnknownAge. It is nil without a Sync.
	age *atomic.Int64
	// failedOver is set by noteFailover. Nil without a Sync.
	failedOver *atomic.Bool
	// overload is the error of a node that had no capacity for the read.
	overload atomic.Pointer[error]
	mu       struct {
		sync.Mutex
		at       map[int]Source  // the nodes on which shards have the required consistency
		failed   map[string]bool // nodes that failed
		relaxed  bool            // see Relax
		warnings []string
	}
}

// Source is a node on which a shard has reached the required consistency. Life identifies its process, because the
// replica may be behind again after a restart.
type Source struct {
	Node string
	Life uint64
}

// ReadOf returns the read of a context from Sync. For any other context, it starts a read at level Leader.
func (svc *Service) ReadOf(ctx context.Context) (*Read, error) {
	if p, ok := ctx.Value(readKey{}).(*Read); ok {
		return p, nil
	}
	p := svc.NewRead(topology.Freshness{Level: topology.Leader})
	ctx, cancel := context.WithTimeout(ctx, svc.opts.CommitTimeout)
	defer cancel()
	_, err := p.sync(ctx)
	return p, err
}

// NewRead returns a read that has not chosen any replica yet.
func (svc *Service) NewRead(w topology.Freshness) *Read { return &Read{svc: svc, wanted: w} }

// Relax gives up the requested consistency. From then on, any replica that has data may serve the read.
func (p *Read) Relax() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.relaxed, p.mu.failed, p.mu.warnings = true, nil, nil
}

// noteAge raises the staleness of the read.
func (p *Read) noteAge(by time.Duration) {
	if by == wire.NeverFresh {
		by = topology.UnknownAge
	}
	for p.age != nil {
		old := p.age.Load()
		if old == int64(topology.UnknownAge) || by != topology.UnknownAge && int64(by) <= old || p.age.CompareAndSwap(old, int64(by)) {
			return
		}
	}
}

// Warn adds a warning to the result of the read.
func (p *Read) Warn(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.mu.warnings, text) {
		p.mu.warnings = append(p.mu.warnings, text)
	}
}

// each calls fn concurrently for nodes that together hold the shards. If a node fails, its shards are reassigned
// until no replica is left. syncing specifies that fn establishes the consistency of the shards.
func (p *Read) each(ctx context.Context, shards []int, syncing bool, fn func(context.Context, string, []int) error) error {
	var isolated atomic.Bool // a node with a replica cannot reach the leader
	var objectErr error      // of a node that was reached, but could not read from the object store
	failed := map[string][]int{}
	for open := shards; len(open) > 0; {
		byNode, orphans := p.Assign(open)
		if orphans = p.assignAgain(byNode, orphans, failed); len(orphans) > 0 {
			if !syncing && slices.ContainsFunc(orphans, func(s int) bool { return slices.Contains(p.bypassed, s) }) {
				return errBypassFailed
			}
			if err := p.overload.Load(); err != nil { // the data exists, so not even a partial read continues without it
				return *err
			}
			if isolated.Load() {
				return wire.ErrLeaderUnreachable
			}
			err := fmt.Errorf("%w: no node with a replica of shards %v can be reached", model.ErrUnavailable, orphans)
			mayOmit := p.wanted.Partial && !p.wanted.NoWarnings
			if !mayOmit || syncing && p.requiresFreshness() { // an outdated replica may still have data
				return cmp.Or(objectErr, err)
			}
			p.Warn(fmt.Sprintf("shards %v are missing: %v", orphans, cmp.Or(objectErr, errors.New("no node with a replica can be reached"))))
		}
		var mu sync.Mutex
		open = nil
		eg, ectx := errgroup.WithContext(ctx)
		for name, of := range byNode {
			eg.Go(func() error {
				err := fn(ectx, name, of)
				_, local := errors.AsType[localError](err)
				if local || !errors.Is(err, model.ErrUnavailable) && !errors.Is(err, model.ErrOverloaded) || ectx.Err() != nil {
					return err
				}
				p.svc.opts.Logger.DebugContext(ctx, "cluster: retrying a read on another node", "failed", name, "err", err)
				if p.Fail(name, of); !syncing && errors.Is(err, model.ErrOverloaded) {
					p.overload.Store(&err)
				}
				isolated.CompareAndSwap(false, errors.Is(err, wire.ErrLeaderUnreachable))
				mu.Lock()
				defer mu.Unlock()
				failed[name] = of
				if open = append(open, of...); errors.Is(err, model.ErrObjectStore) {
					objectErr = err
				}
				return nil
			})
		}
		if err := eg.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// assignAgain adds orphans to byNode where a node's failed request also had other shards, and returns the rest.
// One shard fails a whole request, for example if its replica is moved away, while the node may be the only
// one that can serve the others. Each attempt has fewer shards than the failed one, so the retries end.
func (p *Read) assignAgain(byNode map[string][]int, orphans []int, failed map[string][]int) []int {
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		again := slices.DeleteFunc(slices.Clone(orphans), func(s int) bool { return !slices.Contains(failed[name], s) })
		if len(again) > 0 && len(again) < len(failed[name]) && p.svc.opts.Peers.Link(name).Answers() {
			byNode[name] = append(byNode[name], again...)
			orphans = slices.DeleteFunc(orphans, func(s int) bool { return slices.Contains(again, s) })
		}
	}
	return orphans
}

// Fail stops the read from using a node, to which some shards were assigned.
func (p *Read) Fail(name string, of []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.failed == nil {
		p.mu.failed = map[string]bool{}
	}
	p.mu.failed[name] = true
	for _, s := range of {
		delete(p.mu.at, s)
	}
}

// Assign chooses a node for each shard. orphans are the shards without one. The first matching rule applies:
//
//  1. The node that Sync chose.
//  2. The result of preferredReplicas, if that node is reachable and healthy.
//  3. Another reachable node: preferably a healthy one, then one in this node's zone, and then the one that has the most
//     shards, so that few nodes are queried.
//  4. A node that is disconnected or silent.
//
// After Relax, unresponsive nodes are skipped.
func (p *Read) Assign(shards []int) (byNode map[string][]int, orphans []int) {
	m := p.svc.opts.Map.Current()
	preferred := p.svc.preferred(m)
	p.mu.Lock()
	defer p.mu.Unlock()
	score := map[string]int{}
	for _, s := range shards {
		for _, name := range m.Shards[s].Replicas {
			score[name]++
		}
	}

	ranks := map[string]int{}
	for name := range score {
		if p.mu.failed[name] || name == p.svc.name || p.mu.relaxed && p.svc.opts.Liveness.Unresponsive(name) {
			delete(score, name)
			continue
		}
		ranks[name] = p.svc.rank(m, name)
		score[name] += ranks[name] * len(m.Shards)
	}

	byNode = map[string][]int{}
	for _, s := range shards {
		best := p.mu.at[s].Node
		if best == "" && ranks[preferred[s]] >= rankHealthy {
			best = preferred[s]
		}
		if best == "" {
			for _, name := range m.Shards[s].Replicas {
				if score[name] > 0 && (best == "" || score[name] > score[best]) {
					best = name
				}
			}
		}
		if best == "" {
			orphans = append(orphans, s)
			continue
		}
		byNode[best] = append(byNode[best], s)
	}
	return byNode, orphans
}

// The ranks of a node as the source of a read. One in the reader's zone has the next higher number.
const (
	rankUnreachable = 0
	rankUnhealthy   = 1
	rankHealthy     = 3
)

// rank returns the suitability of a node for reads. An unhealthy node can respond although it cannot reach the leaders,
// and each read would then wait for it to give up.
func (svc *Service) rank(m *placement.Map, name string) int {
	if !svc.opts.Peers.Reachable(name) {
		return rankUnreachable
	}

	rank := rankUnhealthy
	if svc.opts.Healthy(name) {
		rank = rankHealthy
	}
	if m.SameZone(svc.name, name) {
		rank++
	}
	return rank
}

// run calls here for the local shards, and at for each node with remote ones. A node that Sync did not choose must
// first reach the required consistency.
func (p *Read) run(ctx context.Context, here func(context.Context, []int) error, at func(context.Context, Source, []int) error) error {
	near, far := p.svc.locateShards(p.layout.Shards)
	near = slices.DeleteFunc(near, func(s int) bool {
		if p.replaced(s) {
			far = append(far, s)
			return true
		}
		return false
	})
	p.assignUnsynced(ctx, far)
	var elsewhere func(context.Context, string, []int) error
	elsewhere = func(ctx context.Context, name string, of []int) error {
		for {
			late, life := p.NotSynced(name, of)
			if len(late) == 0 {
				return at(ctx, Source{name, life}, of)
			}
			p.noteFailover()
			age, err := p.syncFreshest(ctx, name, late, p.failedNodes())
			if err != nil {
				return err
			}
			p.noteAge(age)
			if p.reassigned(name, of) {
				return p.each(ctx, of, false, elsewhere)
			}
		}
	}
	if len(far) == 0 {
		return p.runLocal(ctx, near, here, elsewhere)
	}
	eg, ctx := errgroup.WithContext(ctx)
	eg.Go(func() error { return p.each(ctx, far, false, elsewhere) })
	eg.Go(func() error { return p.runLocal(ctx, near, here, elsewhere) })
	return eg.Wait()
}

// runLocal is the part of run for the local shards. A shard that moves away meanwhile, or has a corrupt block, is
// read from another node. If that fails, a Partial read uses the local replica and omits the corrupt data.
func (p *Read) runLocal(ctx context.Context, near []int, here func(context.Context, []int) error, elsewhere func(context.Context, string, []int) error) error {
	local := model.OmitSamplesOnly(ctx)
	for retries := len(near); ; retries-- {
		err := here(local, near)
		if err == nil && slices.ContainsFunc(near, p.replaced) {
			return wire.ErrNoReplica
		}
		if errors.Is(err, engine.ErrNotSplit) && !p.svc.holdsAll(near) { // it has been wiped
			err = wire.ErrNoReplica
		}
		corrupt := model.IsDamage(err)
		if !errors.Is(err, wire.ErrNoReplica) && !corrupt || ctx.Err() != nil {
			return err
		}
		var lost []int
		near = slices.DeleteFunc(near, func(s int) bool {
			if p.svc.opts.Locator.Holds(s) && !p.replaced(s) && (!corrupt || p.svc.opts.Replicas.Shard(s).Sound()) {
				return false
			}
			lost = append(lost, s)
			return true
		})
		if corrupt && len(lost) == 0 && retries <= 0 { // each shard may have been repaired since its read failed
			return err
		}
		if !corrupt {
			if err := p.each(ctx, lost, false, elsewhere); err != nil {
				return err
			}
			continue
		}
		for _, s := range lost { // individually, so that only those that fail are read locally
			e := p.strict().each(ctx, []int{s}, false, elsewhere)
			switch {
			case errors.Is(e, model.ErrUnavailable) && p.wanted.Partial:
				near, local = append(near, s), ctx
			case errors.Is(e, model.ErrUnavailable):
				return fmt.Errorf("%w; the other replicas failed too: %v", err, e)
			case e != nil:
				return e
			}
		}
	}
}

// replaced reports whether the local replica of a shard is not the one that Sync has waited for.
func (p *Read) replaced(shard int) bool {
	return p.local != nil && (p.local[shard] == nil || p.local[shard] != p.svc.opts.Locator.Replica(uint64(shard)))
}

// requiresFreshness reports whether the read can reject a replica that has data.
func (p *Read) requiresFreshness() bool {
	return p.wanted.Level != topology.Stale || len(p.wanted.Applied) > 0 || p.wanted.MaxStaleness != 0
}

// NotSynced returns the shards that must be synced on a node before they are read there. If there are none, life is
// the Source.Life in which all were synced, or 0 if any is acceptable.
func (p *Read) NotSynced(name string, of []int) (late []int, life uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.relaxed {
		p.noteAge(topology.UnknownAge)
		return nil, 0
	}
	for _, s := range of {
		if x := p.mu.at[s]; x.Node == name && life == 0 {
			life = x.Life
		}
	}
	for _, s := range of {
		if p.mu.at[s] != (Source{name, life}) {
			late = append(late, s)
		}
	}
	return late, life
}

// strict returns a copy of the read that is not Partial. A fragment that fails is retried as an ordinary read,
// which can distinguish missing shards from nodes that only cannot evaluate fragments.
func (p *Read) strict() *Read {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := &Read{svc: p.svc, wanted: p.wanted, layout: p.layout, local: p.local, age: p.age, failedOver: p.failedOver}
	q.wanted.Partial = false
	q.mu.at, q.mu.failed, q.mu.relaxed = maps.Clone(p.mu.at), maps.Clone(p.mu.failed), p.mu.relaxed
	return q
}
