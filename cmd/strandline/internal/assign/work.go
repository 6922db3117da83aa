package assign

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model/topology"
)

const (
	// peerTimeout limits AskPeers. It is shorter than the timeout of a request that is forwarded to the leader.
	peerTimeout = 3 * time.Second
	// witnesses is the number of nodes that AskWitnesses queries. One of them can be faulty too.
	witnesses = 2
)

// Work is this node's view of the units of one kind. It implements topology.Lease, for the component that runs them.
type Work struct {
	m       *Member
	kind    Kind
	changed chan struct{}

	// These are guarded by m.mu. The keys are the IDs of units.
	offers  map[uint64]uint64
	sources map[uint64]topology.Source // by their own IDs
	grants  map[uint64]holding
	memory  memory

	// These are guarded by m.mu too.
	reportedMemory memory // when the leader last requested the costs, unless it has changed significantly since
	unreachable    list
	lists          [listsPerShare]history
	listsOutdated  bool
}

// holding is the grant of one unit.
type holding struct {
	grant uint64 // see Work.Grant
	after int64  // see grant.Time

	// A cost ends with its grant. If two nodes reported different costs for a unit, each plan could move it to the other one.
	cost         float64 // 0 until it is measured
	reportedCost float64 // cost when the leader last requested it
}

// Offer implements topology.Lease. A unit whose version changes loses its grant, because the other nodes may outvote the
// new version.
func (w *Work) Offer(versions map[uint64]uint64, sources map[uint64]topology.Source) {
	w.m.lock()
	defer w.m.mu.Unlock()
	if !maps.Equal(w.offers, versions) || !maps.EqualFunc(w.sources, sources, equalSources) {
		maps.DeleteFunc(w.grants, func(id uint64, _ holding) bool {
			version, ok := versions[id]
			return !ok || version != w.offers[id]
		})
		w.offers = versions
		w.sources = sources
		w.changedLocked()
	}
}

func (w *Work) changedLocked() {
	w.m.mu.revision++
	w.listsOutdated = true
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// runningLocked returns the reported costs of the granted units.
func (w *Work) runningLocked() map[uint64]float64 {
	running := make(map[uint64]float64, len(w.grants))
	for id, h := range w.grants {
		running[id] = h.reportedCost
	}
	return running
}

// updateListsLocked adds the current state to w.lists. Costs change constantly, so it updates them only on request.
func (w *Work) updateListsLocked(costs bool) {
	if costs {
		for id, h := range w.grants {
			h.reportedCost = h.cost
			w.grants[id] = h
		}
		w.reportedMemory = w.memory
	}
	if !costs && !w.listsOutdated {
		return
	}

	w.listsOutdated = false
	s := newShare(w.offers, w.m.mu.settings, w.runningLocked(), w.sources)
	s[sizeList] = w.reportedMemory.sizes
	s[unreachableList] = w.unreachable
	for i, l := range s {
		w.lists[i].add(l)
	}
}

// Changed receives a value after the result of Grant may have changed.
func (w *Work) Changed() <-chan struct{} { return w.changed }

// Grant returns 0 unless this node may run a unit. It returns a different number after each interruption,
// during which another node may have run the unit.
func (w *Work) Grant(id uint64) uint64 {
	w.m.lock()
	defer w.m.mu.Unlock()
	return w.grants[id].grant
}

// Fence returns the timestamp in Unix milliseconds up to which earlier owners of a unit may have written samples.
// exclusive reports whether the unit certainly has no later owner. That is unknown soon after this node has lost
// contact with the leader, although its lease continues; see Confirm.
func (w *Work) Fence(id uint64) (after int64, exclusive bool) {
	w.m.lock()
	defer w.m.mu.Unlock()
	h, ok := w.grants[id]
	return h.after, ok && time.Since(w.m.mu.renewed) < exclusiveTime
}

// Epoch returns 0 unless this node has a lease, and a different number for each lease.
func (w *Work) Epoch() uint64 {
	w.m.lock()
	defer w.m.mu.Unlock()
	return w.m.mu.epoch
}

// SetCosts replaces the measured costs of the running units, which must be finite.
func (w *Work) SetCosts(costs map[uint64]float64) {
	w.m.lock()
	defer w.m.mu.Unlock()

	for id, h := range w.grants {
		h.cost = costs[id]
		w.grants[id] = h
	}
}

// Confirm reports whether this node may record that a unit or some of its series are absent. That is
// the case if the unit no longer exists in the cluster, or if this node still owns it under the given grant.
// Concurrent calls share one request to the leader.
func (w *Work) Confirm(ctx context.Context, id, grant uint64) (bool, error) {
	owner, err := w.m.owners.owner(ctx, ownerQuery{w.kind, id, w.offered(id)})
	if err != nil {
		return false, err
	}
	if owner != w.m.o.Node {
		return owner == "", nil
	}
	if !w.offered(id) { // the leader does not know that yet
		return false, errUndecided
	}
	return grant != 0 && grant == w.Grant(id), nil
}

func (w *Work) offered(id uint64) bool {
	w.m.lock()
	defer w.m.mu.Unlock()
	_, ok := w.offers[id]
	return ok
}

// AskPeers sends a request to the other nodes that may have units. It returns the bodies of the successful
// responses, and the names of the nodes that failed, both in the order of the names.
func (w *Work) AskPeers(ctx context.Context, path, query string) (bodies [][]byte, failed []string) {
	return w.ask(ctx, w.peers(), path, query)
}

// AskWitnesses is like AskPeers, for a few nodes that are chosen at random.
func (w *Work) AskWitnesses(ctx context.Context, path, query string) (bodies [][]byte, failed []string) {
	names := w.peers()
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return w.ask(ctx, names[:min(len(names), witnesses)], path, query)
}

// peers returns the other nodes that may have units.
func (w *Work) peers() []string {
	w.m.lock()
	defer w.m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.m.mu.nodes), func(name string) bool { return name == w.m.o.Node })
}

func (w *Work) ask(ctx context.Context, names []string, path, query string) (bodies [][]byte, failed []string) {
	call := httpjson.Call[string, []byte]{Path: path, Timeout: peerTimeout}
	responses, _ := call.OnNodes(ctx, w.m.o.Cluster, names, query)
	for _, name := range names {
		if body, ok := responses[name]; ok {
			bodies = append(bodies, body)
		} else {
			failed = append(failed, name)
		}
	}
	return bodies, failed
}
