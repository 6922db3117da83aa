package cluster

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

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

type readingKey struct{}

// reading is one read: which node is asked for each shard that is not here.
type reading struct {
	n      *Node
	wanted Wanted
	layout model.Layout // see split_read.go
	// here are the replicas that Sync brought to what is wanted; nil without a Sync. One
	// that is complete only since then is read elsewhere.
	here map[int]*group
	// bypassed are the shards with a usable local replica for which Sync chose a fresher remote one.
	bypassed []int
	// age is how old the data may be that was read, in nanoseconds; unknownAge tops all. It is
	// that of Sync at first. Nil without a Sync.
	age *atomic.Int64
	// failedOver is set by noteFailover. Nil without a Sync.
	failedOver *atomic.Bool
	// overload is the error of a node that had no capacity for the read.
	overload atomic.Pointer[error]
	mu       struct {
		sync.Mutex
		at       map[int]synced  // where shards are as fresh as is wanted
		bad      map[string]bool // nodes that failed
		lax      bool            // what is wanted could not be had, and the read goes on without
		warnings []string
	}
}

// synced is a node, and the life of it in which a shard there was brought to what is
// wanted: once it has started again it may be behind.
type synced struct {
	name string
	life uint64
}

// unknownAge is that of a read that takes what other nodes have, however old.
const unknownAge time.Duration = -1

// readingOf returns the read that a context belongs to: that of Sync, or one of its own.
func (n *Node) readingOf(ctx context.Context) (*reading, error) {
	if p, ok := ctx.Value(readingKey{}).(*reading); ok {
		return p, nil
	}
	p := &reading{n: n, wanted: Wanted{Level: Leader}}
	ctx, cancel := context.WithTimeout(ctx, n.opts.CommitTimeout)
	defer cancel()
	_, err := p.sync(ctx)
	return p, err
}

// noteAge notes that some of what is read may be as old.
func (p *reading) noteAge(by time.Duration) {
	if by == wire.NeverFresh {
		by = unknownAge
	}
	for p.age != nil {
		old := p.age.Load()
		if old == int64(unknownAge) || by != unknownAge && int64(by) <= old || p.age.CompareAndSwap(old, int64(by)) {
			return
		}
	}
}

func (p *reading) warn(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.mu.warnings, text) {
		p.mu.warnings = append(p.mu.warnings, text)
	}
}

// sync brings what is here, and at the nodes that are asked for the rest, to where the
// read wants it, and returns how old it may be.
func (p *reading) sync(ctx context.Context) (time.Duration, error) {
	for {
		age, err := p.syncOnce(ctx)
		if !errors.Is(err, wire.ErrNoReplica) && !errors.Is(err, wire.ErrLeaderUnreachable) || ctx.Err() != nil || p.n.ctx.Err() != nil {
			return age, err
		}
		// A replica here has left meanwhile, or hears its leader no more: its shard is read
		// elsewhere.
	}
}

func (p *reading) syncOnce(ctx context.Context) (time.Duration, error) {
	if !p.wanted.Metadata {
		p.n.shards.AwaitSplit(ctx)
	}
	all, elsewhere := p.noteReplicas()
	groups, bypassed := p.bypassOutdated(ctx, all)
	var unheard []*group
	if !p.wanted.Metadata { // nobody else can be asked for that
		groups, unheard = p.splitUnheard(groups)
		unheard = p.withoutMeta(unheard)
	}
	var age, far time.Duration
	var past syncOutcome
	eg, ctx := errgroup.WithContext(ctx)
	eg.Go(func() (err error) {
		age, err = p.syncHeard(ctx, groups)
		return err
	})
	if len(unheard) > 0 {
		eg.Go(func() error {
			past = p.syncHereOrViaPeer(ctx, unheard)
			return past.err
		})
	}
	if len(elsewhere) > 0 {
		eg.Go(func() (err error) {
			far, err = p.syncAt(ctx, elsewhere)
			return err
		})
	}
	err := eg.Wait()
	if err == nil && past.from != nil {
		p.takeOver(past.from, unheard)
	}
	if p.wanted.Metadata && errors.Is(err, wire.ErrLeaderUnreachable) {
		err = errMetaUnheard
	}
	if p.wanted.Partial && !p.wanted.NoWarnings && errors.Is(err, model.ErrUnavailable) && !errors.Is(err, wire.ErrNoReplica) && !errors.Is(err, wire.ErrLeaderUnreachable) {
		p.mu.Lock()
		p.mu.lax, p.mu.bad, p.mu.warnings = true, nil, nil // from here on all that have data will do
		p.mu.Unlock()
		p.warn("the data may be older than requested: " + err.Error())
		if len(elsewhere) > 0 {
			return unknownAge, nil
		}
		return stalest(all), nil
	}
	return max(age, far, past.age, bypassed), err
}

// noteReplicas notes the replicas here that the read is about, and returns them and the shards that
// lie elsewhere.
func (p *reading) noteReplicas() (here []*group, elsewhere []int) {
	p.here, p.layout = map[int]*group{}, p.n.replicas.Layout()
	for _, g := range p.n.groupsFor(p.layout) {
		if !p.wanted.Metadata || g.id == wire.MetaGroup {
			here, p.here[int(g.id)] = append(here, g), g
		}
	}
	for s := range p.layout.Shards {
		if p.here[s] == nil && !p.wanted.Metadata {
			elsewhere = append(elsewhere, s)
		}
	}
	return here, elsewhere
}

// syncAt finds, for each shard, a node that holds it and comes to be as fresh as is wanted.
// While none hears the leader it asks them anew.
func (p *reading) syncAt(ctx context.Context, shards []int) (time.Duration, error) {
	for {
		age, err := p.syncAtOnce(ctx, shards)
		if !errors.Is(err, wire.ErrLeaderUnreachable) {
			return age, err
		}
		if peers.Pause(ctx) != nil {
			return 0, fmt.Errorf("%w: no node can reach the leaders of shards %v: %w", model.ErrUnavailable, shards, context.Cause(ctx))
		}
		p.mu.Lock()
		p.mu.bad = nil
		p.mu.Unlock()
	}
}

func (p *reading) syncAtOnce(ctx context.Context, shards []int) (time.Duration, error) {
	var mu sync.Mutex
	var most time.Duration
	err := p.each(ctx, shards, true, func(ctx context.Context, name string, of []int) error {
		age, err := p.syncFreshest(ctx, name, of, nil)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		most = max(most, age)
		return nil
	})
	return most, err
}

// each calls fn for some nodes that hold the shards between them. If one can't be reached, others
// are asked for its shards, until there are none. syncing says that fn makes the shards fresh.
func (p *reading) each(ctx context.Context, shards []int, syncing bool, fn func(context.Context, string, []int) error) error {
	var unheard atomic.Bool // by a node that holds some
	var objectErr error     // of a node that was reached, but could not read from the object store
	failed := map[string][]int{}
	for open := shards; len(open) > 0; {
		byNode, orphans := p.assign(open)
		if orphans = p.assignAgain(byNode, orphans, failed); len(orphans) > 0 {
			if !syncing && slices.ContainsFunc(orphans, func(s int) bool { return slices.Contains(p.bypassed, s) }) {
				return errBypassFailed
			}
			if err := p.overload.Load(); err != nil { // the data exists, so not even a partial read continues without it
				return *err
			}
			if unheard.Load() {
				return wire.ErrLeaderUnreachable
			}
			err := fmt.Errorf("%w: no node with a replica of shards %v can be reached", model.ErrUnavailable, orphans)
			if !p.wanted.Partial || syncing && p.demands() { // one that can't be as fresh has data still
				return cmp.Or(objectErr, err)
			}
			p.warn(fmt.Sprintf("shards %v are missing: %v", orphans, cmp.Or(objectErr, errors.New("no node with a replica can be reached"))))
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
				p.n.opts.Logger.DebugContext(ctx, "cluster: retrying a read on another node", "failed", name, "err", err)
				if p.fail(name, of); !syncing && errors.Is(err, model.ErrOverloaded) {
					p.overload.Store(&err)
				}
				unheard.CompareAndSwap(false, errors.Is(err, wire.ErrLeaderUnreachable))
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
func (p *reading) assignAgain(byNode map[string][]int, orphans []int, failed map[string][]int) []int {
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		again := slices.DeleteFunc(slices.Clone(orphans), func(s int) bool { return !slices.Contains(failed[name], s) })
		if len(again) > 0 && len(again) < len(failed[name]) && p.n.peers.Link(name).Answers() {
			byNode[name] = append(byNode[name], again...)
			orphans = slices.DeleteFunc(orphans, func(s int) bool { return slices.Contains(again, s) })
		}
	}
	return orphans
}

func (p *reading) fail(name string, of []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.bad == nil {
		p.mu.bad = map[string]bool{}
	}
	p.mu.bad[name] = true
	for _, s := range of {
		delete(p.mu.at, s)
	}
}

// assign gives each shard to a node that holds it. The first rule that finds one counts:
//
//  1. The node that Sync chose.
//  2. A reachable node: preferably one in this node's zone, and then the one that has the most shards,
//     so that few nodes are queried.
//  3. One without a connection, or that has fallen silent.
//
// A node that gives no sign of life is not waited for, if the read can do without it.
func (p *reading) assign(shards []int) (byNode map[string][]int, orphans []int) {
	m := p.n.clusterMap.Current()
	p.mu.Lock()
	defer p.mu.Unlock()
	score := map[string]int{}
	for _, s := range shards {
		for _, name := range m.Shards[s].Replicas {
			score[name]++
		}
	}
	for name := range score {
		if p.mu.bad[name] || name == p.n.name || p.mu.lax && p.n.liveness.Unresponsive(name) {
			delete(score, name)
		} else if p.n.peers.Reachable(name) {
			score[name] += len(m.Shards)
			if m.SameZone(p.n.name, name) {
				score[name] += len(m.Shards)
			}
		}
	}
	byNode = map[string][]int{}
	for _, s := range shards {
		best := p.mu.at[s].name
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

// run calls here for the shards that lie here, and at for the others, by node. A node
// that Sync did not choose is brought to what is wanted first.
func (p *reading) run(ctx context.Context, here func(context.Context, []int) error, at func(context.Context, synced, []int) error) error {
	near, far := p.n.locateShards(p.layout.Shards)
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
			late, life := p.notSynced(name, of)
			if len(late) == 0 {
				return at(ctx, synced{name, life}, of)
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
	eg, ctx := errgroup.WithContext(ctx)
	eg.Go(func() error { return p.each(ctx, far, false, elsewhere) })
	eg.Go(func() error { return p.nearby(ctx, near, here, elsewhere) })
	return eg.Wait()
}

// nearby is the part of run for the shards that lie here. One that moves away meanwhile, or
// with a block that is found damaged, is read elsewhere; if that can't be, and the read may be
// partial, here without what is damaged.
func (p *reading) nearby(ctx context.Context, near []int, here func(context.Context, []int) error, elsewhere func(context.Context, string, []int) error) error {
	local := model.OmitSamplesOnly(ctx)
	for retries := len(near); ; retries-- {
		err := here(local, near)
		if err == nil && slices.ContainsFunc(near, p.replaced) {
			return wire.ErrNoReplica
		}
		if errors.Is(err, engine.ErrNotSplit) && !p.n.holdsAll(near) { // it has been wiped
			err = wire.ErrNoReplica
		}
		damaged := model.IsDamage(err)
		if !errors.Is(err, wire.ErrNoReplica) && !damaged || ctx.Err() != nil {
			return err
		}
		var lost []int
		near = slices.DeleteFunc(near, func(s int) bool {
			if p.n.shards.Holds(s) && !p.replaced(s) && (!damaged || p.n.replicas.Shard(s).Sound()) {
				return false
			}
			lost = append(lost, s)
			return true
		})
		if damaged && len(lost) == 0 && retries <= 0 { // each shard may have been repaired since its read failed
			return err
		}
		if !damaged {
			if err := p.each(ctx, lost, false, elsewhere); err != nil {
				return err
			}
			continue
		}
		for _, s := range lost { // one by one: what fails is read here after all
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

// replaced tells whether a shard's replica here is not the one that Sync has waited for.
func (p *reading) replaced(shard int) bool {
	return p.here != nil && (p.here[shard] == nil || p.here[shard] != p.n.groups.get(uint64(shard)))
}

// demands tells whether a replica may have data and yet not what is wanted.
func (p *reading) demands() bool {
	return p.wanted.Level != Stale || len(p.wanted.Applied) > 0 || p.wanted.MaxStaleness != 0
}

// notSynced returns the shards for which a node must first be asked: to be brought to what is
// wanted, or how old they are. If there are none, life is the one life of the node in which all of
// them were; 0 if any will do.
func (p *reading) notSynced(name string, of []int) (late []int, life uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.lax {
		p.noteAge(unknownAge)
		return nil, 0
	}
	for _, s := range of {
		if x := p.mu.at[s]; x.name == name && life == 0 {
			life = x.life
		}
	}
	for _, s := range of {
		if p.mu.at[s] != (synced{name, life}) {
			late = append(late, s)
		}
	}
	return late, life
}

// askSync brings replicas at another node to what is wanted, and notes it.
func (p *reading) askSync(ctx context.Context, name string, shards []int) (time.Duration, error) {
	at, age, err := p.callSync(ctx, name, &p.wanted, shards)
	if err == nil {
		p.noteSynced(at, shards)
	}
	return age, err
}

// callSync brings replicas on another node to the consistency w, and returns their maximum staleness.
func (p *reading) callSync(ctx context.Context, name string, w *Wanted, shards []int) (synced, time.Duration, error) {
	req := wire.PutUvarints(nil, uint64(w.Level), uint64(w.MaxStaleness), uint64(len(w.Applied)))
	for _, a := range w.Applied {
		req = wire.PutUvarints(req, uint64(a.Shard), a.Index)
	}
	for _, s := range shards {
		req = wire.PutUvarints(req, uint64(s))
	}
	b, err := p.n.peers.Link(name).Call(ctx, rpc.KindSync, splitsOf(p.layout), req)
	if err != nil {
		return synced{}, 0, err
	}
	d := wire.Decode(b)
	age, life := time.Duration(d.Uvarint()), d.Uvarint()
	return synced{name, life}, age, d.End()
}

// noteSynced assigns shards to a node. It drops the assignments from before a restart of that node.
func (p *reading) noteSynced(at synced, shards []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.at == nil {
		p.mu.at = map[int]synced{}
	}
	for s, x := range p.mu.at {
		if x.name == at.name && x.life != at.life {
			delete(p.mu.at, s)
		}
	}
	for _, s := range shards {
		p.mu.at[s] = at
	}
}

// answerSync is the other side of askSync.
func (n *Node) answerSync(ctx context.Context, data []byte) ([]byte, error) {
	d := wire.Decode(data)
	w := Wanted{Level: Level(d.Uvarint()), MaxStaleness: time.Duration(d.Uvarint())}
	for k := d.Uvarint(); k > 0 && !d.Bad; k-- {
		w.Applied = append(w.Applied, model.ShardIndex{Shard: d.Count(), Index: d.Uvarint()})
	}
	var groups []*group
	var ids []uint64
	var shards []int
	for len(d.B) > 0 {
		s := d.Uvarint()
		if s >= uint64(n.replicas.Len()) || !n.shards.Holds(int(s)) {
			return nil, wire.ErrNoReplica
		}
		g := n.groups.get(s)
		if g == nil || n.replicas.Shard(int(s)).Behind(layoutOf(ctx)) {
			return nil, wire.ErrNoReplica
		}
		groups, ids, shards = append(groups, g), append(ids, s), append(shards, int(s))
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	p := &reading{n: n, wanted: w}
	if _, unheard := p.splitUnheard(groups); len(unheard) > 0 { // another may hear them
		return nil, wire.ErrLeaderUnreachable
	}
	if w.acceptsAnyAge() && n.currentElsewhere(ctx, shards) {
		return nil, wire.ErrLeaderUnreachable
	}
	ctx, cancel := n.liveness.WithQuorum(ctx, n.opts.CommitTimeout, ids)
	defer cancel()
	age, err := p.syncHeard(ctx, groups)
	return wire.PutUvarints(nil, uint64(age), n.life), err
}

// strict returns the same read without its leave to be partial: what can't be worked on is
// read, and that tells shards that nobody holds from nodes that only don't work.
func (p *reading) strict() *reading {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := &reading{n: p.n, wanted: p.wanted, layout: p.layout, here: p.here, age: p.age, failedOver: p.failedOver}
	q.wanted.Partial = false
	q.mu.at, q.mu.bad, q.mu.lax = maps.Clone(p.mu.at), maps.Clone(p.mu.bad), p.mu.lax
	return q
}
