package cluster

import (
	"fmt"
	"maps"

	"github.com/strandline-db/strandline/cluster/internal/raftlog"
	"github.com/strandline-db/strandline/cluster/internal/wire"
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

// dropLost finds such replicas and discards their logs. It stores the floors first, and is idempotent.
func (gr *groupRunner) dropLost() error {
	gr.startStopToken <- struct{}{} // see clearReachedFloors
	defer func() { <-gr.startStopToken }()
	log := gr.storage.replicas.Log()
	floors, lost := maps.Clone(gr.storage.identity.get().Floors), maps.Clone(gr.storage.identity.get().Lost)
	found := map[wal.StreamID]uint64{} // the last index of each flushed state
	for id := range gr.storage.allGroups() {
		stream, m := wal.StreamID(id), gr.storage.machine(id)
		base := log.Base(stream)
		state := gr.storage.identity.get().Groups[id]
		at, _ := m.mark()
		if base <= at.Applied || state == leaving || state == "" { // or its log was about to be deleted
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
	if err := gr.storage.identity.change(func(s *self) { s.Floors, s.Lost = floors, lost }); err != nil {
		return err
	}
	for stream, applied := range found {
		gr.opts.Logger.Error("cluster: local replica is lost; fetching it from another node", "group", wire.GroupName(uint64(stream)))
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

// forgetFilled removes the shards that have been restored from self.Lost.
func (gr *groupRunner) forgetFilled() error {
	lost := gr.storage.identity.get().Lost
	left := map[uint64]uint64{}
	for id, until := range lost {
		if gr.storage.identity.get().Groups[id] == "" {
			continue // it is no longer here
		} else if g := gr.groups.get(id); g == nil || g.fsm.consumed() < until {
			left[id] = until
		} else {
			gr.repairs.Inc()
		}
	}
	if len(left) == len(lost) {
		return nil
	}
	return gr.storage.identity.change(func(s *self) { s.Lost = left })
}
