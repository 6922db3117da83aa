package cluster

import (
	"context"
	"sync/atomic"

	"github.com/strandline-db/strandline/cluster/internal/mover"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// registrar maintains this node's record in the cluster map, and detects that it was removed or replaced.
type registrar struct {
	ctx        context.Context // ends with the node
	opts       *Options
	storage    *storage
	shards     *localShards
	clusterMap *clusterMap

	seriesCapacity atomic.Int64 // see Node.SetSeriesCapacity
}

// SetSeriesCapacity replaces Options.SeriesCapacity, for a node whose memory limit has changed. It does nothing unless
// both values are positive. The series limit of the cluster follows within a few seconds.
func (n *Node) SetSeriesCapacity(series int) {
	if series > 0 && n.opts.SeriesCapacity > 0 {
		n.registrar.seriesCapacity.Store(int64(series))
	}
}

// run keeps the record up to date, until the node closes.
func (r *registrar) run() {
	for saw := uint64(0); ; {
		wait := reconcileEvery
		r.raiseClusterToFloor()
		r.raiseDataLevel()
		if r.register() {
			wait = rejoinPause
		}
		if !r.clusterMap.Wait(r.ctx, &saw, wait) {
			return
		}
	}
}

// register updates this node's record in the map. It returns true if it must be called again soon.
func (r *registrar) register() (again bool) {
	m := r.clusterMap.Current()
	if !m.Seeded {
		return true // the coordinator is about to seed it
	}
	if _, _, same := r.registration(m); same {
		return false
	}
	// A node that has just joined replays old versions of the map, which may list an earlier incarnation.
	// clusterMap.Current also lags slightly behind the metadata replica.
	m, err := r.clusterMap.Fresh(r.ctx)
	if err != nil {
		return true
	}
	was, now, same := r.registration(m)
	if same || r.retireIfReplaced(&was) {
		return false
	}
	if was.Rev == 0 {
		now.State = placement.StateMember
	}
	err = r.clusterMap.Change(func(c *model.RecordChange) error {
		if err := putTopology(c, m, r.opts.Name, r.opts.topology()); err != nil {
			return err
		}
		return placement.Put(c, placement.NodePrefix+r.opts.Name, was.Rev, &now)
	})
	if err != nil {
		r.opts.Logger.Debug("cluster: failed to register this node's address in the cluster map", "err", err)
	}
	return true
}

// putTopology adds a node's zone and weight to a change, unless the map already has them.
func putTopology(c *model.RecordChange, m *placement.Map, name string, t placement.Topology) error {
	if mover.SameTopology(m.Topology[name], t) {
		return nil
	}
	return placement.Put(c, placement.TopologyPrefix+name, m.Topology[name].Rev, &t)
}

// registration returns this node's record in a map, and the correct record.
func (r *registrar) registration(m *placement.Map) (was, now placement.NodeRecord, same bool) {
	was = m.Nodes[r.opts.Name]
	now = placement.NodeRecord{Name: r.opts.Name, Incarnation: r.storage.identity.get().Incarnation, Address: r.opts.Advertise, HTTP: r.opts.HTTP, State: was.State,
		Level: r.storage.replicas.Level(), SeriesCapacity: int(r.seriesCapacity.Load()), Rev: was.Rev}
	return was, now, was == now && mover.SameTopology(m.Topology[r.opts.Name], r.opts.topology())
}
