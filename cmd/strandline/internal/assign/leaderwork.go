package assign

import "sync/atomic"

// LeaderWork is the topology.Grants of work that is not divided into units. It is granted to the leader of the metadata
// group for its term, which needs no messages, so nodes of all releases agree on its owner.
type LeaderWork struct {
	term    atomic.Uint64
	changed chan struct{}
}

// Grant implements topology.Grants.
func (w *LeaderWork) Grant(uint64) uint64 { return w.term.Load() }

// Changed implements topology.Grants.
func (w *LeaderWork) Changed() <-chan struct{} { return w.changed }

// setTerm records the term in which this node leads, or 0.
func (w *LeaderWork) setTerm(term uint64) {
	if w.term.Swap(term) == term {
		return
	}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}
