package assign

import (
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/httpjson"
)

// The calls between nodes.
var (
	// callReport is sent by the leader. Its query is the last known report.Revision.
	callReport = httpjson.Call[uint64, report]{Path: "/assign/report", Timeout: requestTimeout}
	// callGrant is sent by the leader. Its response is always nil.
	callGrant = httpjson.Call[grant, *struct{}]{Path: "/assign/grant", Timeout: requestTimeout}
	// callOwner is sent to the leader. It returns the owner of a unit, or "" if there is no such unit.
	callOwner = httpjson.Call[ownerQuery, string]{Path: "/assign/owner"}
)

// Kind is a kind of work. Each kind is balanced separately, so their costs need not be comparable.
type Kind uint8

// The kinds of work. Their numbers are part of the protocol.
const (
	Targets Kind = iota
	RuleGroups
	kinds
)

// report is the state of a node.
type report struct {
	Token    uint64        // identifies the report
	Revision uint64        // changes with Shares, except for the costs
	Shares   *[kinds]share // nil if the leader has this revision
	// Leaving is set if the node is shutting down. The previous release also sets it, together with Unhealthy,
	// if the node is unhealthy. The leader then uses Cluster.Penalty instead.
	Leaving, Unhealthy bool
	WrongClock         bool  // see Cluster.ClockIsWrong
	Unsynchronized     bool  // its offers may be incomplete; see Discovery.Synchronized
	Starting           bool  // see Discovery.Starting
	Time               int64 // Cluster.Now in Unix milliseconds
	// LeaseAge is the time since its lease was renewed.
	LeaseAge time.Duration
}

// share is a node's state for one kind of work. The keys are the IDs of units.
type share struct {
	Offers  map[uint64]uint64  // versions
	Running map[uint64]float64 // costs; 0 if not measured yet
	// Sources are keyed by their own IDs.
	Sources map[uint64]Source `json:",omitempty"`
}

// Source is a part of discovery that can fail without making the node unsynchronized, such as the job of one team.
// Its ID is the same on all nodes.
type Source struct {
	Units      []uint64 // the offered units that it has discovered, sorted
	Incomplete bool     // it has not synchronized on this node
}

func (s Source) equal(other Source) bool {
	return s.Incomplete == other.Incomplete && slices.Equal(s.Units, other.Units)
}

func (s share) offers(id, version uint64) bool {
	v, ok := s.Offers[id]
	return ok && v == version
}

func (s share) runs(id uint64) bool {
	_, ok := s.Running[id]
	return ok
}

// grant changes the units of a node, and renews its lease from the time of its latest report. A grant
// that was delayed therefore cannot extend the lease.
type grant struct {
	Token uint64   // of that report
	Nodes []string // that may have units or their state
	// Time is the time of the fastest clock of all nodes in Unix milliseconds, or 0. No previous owner of the
	// units in Start has used a later timestamp.
	Time  int64
	Stop  [kinds][]uint64
	Start [kinds]map[uint64]uint64 // versions by ID
}

func (g *grant) stops() bool  { return len(g.Stop[Targets])+len(g.Stop[RuleGroups]) > 0 }
func (g *grant) starts() bool { return len(g.Start[Targets])+len(g.Start[RuleGroups]) > 0 }

type ownerQuery struct {
	Kind    Kind
	ID      uint64
	Offered bool // the sender still has the unit
}
