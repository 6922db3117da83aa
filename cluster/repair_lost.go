package cluster

import (
	"fmt"
	"maps"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/raftlog"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

// A replica may have lost its state and not its log: a shard whose manifest or table was damaged
// begins empty. Or it may have lost the beginning of its log, and what is left does not follow on
// its state. Then
//
//  1. the end of its log becomes a floor (logrecovery.go), so that its vote stays the same,
//  2. the log is dropped, so that Raft brings the leader's entries or state, and
//  3. other nodes answer reads of it until that is here.

// dropLost finds such replicas and prepares them. The floors are durable first; done
// twice it changes nothing.
func (n *Node) dropLost() error {
	n.startStopToken <- struct{}{} // see clearReachedFloors
	defer func() { <-n.startStopToken }()
	log := n.replicas.Log()
	floors, lost := maps.Clone(n.identity.get().Floors), maps.Clone(n.identity.get().Lost)
	found := map[wal.StreamID]uint64{} // and to where its state goes
	for id := range n.storage.allGroups() {
		stream, m := wal.StreamID(id), n.storage.machine(id)
		base := log.Base(stream)
		state := n.identity.get().Groups[id]
		at, _ := m.mark()
		if base <= at.Applied || state == leaving || state == "" { // or its log was about to go
			continue
		}
		t, err := tailOf(log, id, m, nil, 0)
		if err != nil {
			return err
		}
		end := t.end
		if log.Last(stream) == base { // the term of its last entry is not known any more
			end = raftlog.Position{Term: t.term, Index: base}
		}
		if floors == nil {
			floors = map[uint64]raftlog.Position{}
		}
		if lost == nil {
			lost = map[uint64]uint64{}
		}
		if f, ok := floors[id]; !ok || f.Before(end) {
			floors[id] = end
		}
		lost[id] = base
		found[stream] = at.Applied
	}
	if len(found) == 0 {
		return nil
	}
	if err := n.identity.change(func(s *self) { s.Floors, s.Lost = floors, lost }); err != nil {
		return err
	}
	for stream, applied := range found {
		n.opts.Logger.Error("cluster: local replica is lost; fetching it from another node", "group", wire.GroupName(uint64(stream)))
		if err := log.Reset(stream, applied); err != nil {
			return err
		}
	}
	return nil
}

// checkLost is the answer to whether this node is ready.
func (n *Node) checkLost() error {
	for id, until := range n.identity.get().Lost {
		if g := n.groups.get(id); g != nil && g.fsm.consumed() < until {
			return fmt.Errorf("%w: %s is being fetched from another node", model.ErrUnavailable, wire.GroupName(id))
		}
	}
	return nil
}

// forgetFilled forgets the lost shards that have been filled.
func (n *Node) forgetFilled() error {
	lost := n.identity.get().Lost
	left := map[uint64]uint64{}
	for id, until := range lost {
		if n.identity.get().Groups[id] == "" {
			continue // it is no longer here
		} else if g := n.groups.get(id); g == nil || g.fsm.consumed() < until {
			left[id] = until
		} else {
			n.metrics.repairs.Inc()
		}
	}
	if len(left) == len(lost) {
		return nil
	}
	return n.identity.change(func(s *self) { s.Lost = left })
}
