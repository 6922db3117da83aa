package assign

import (
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// The calls between nodes; see FORMAT.md.
var (
	// callReport is sent by the leader.
	callReport = httpjson.Call[reportQuery, report]{Path: "/assign/changes", Timeout: requestTimeout}
	// callGrant is sent by the leader. Its response is always nil.
	callGrant = httpjson.Call[grant, *struct{}]{Path: "/assign/grant", Timeout: requestTimeout}
	// callOwners is sent to the leader. It returns the owner of each unit: "" if there is no such unit, and nil if that is undecided.
	callOwners = httpjson.Call[[]ownerQuery, []*string]{Path: "/assign/owners"}
)

// Kind is a kind of work. Each kind is balanced separately, so their costs need not be comparable.
type Kind uint8

// The kinds of work. Their numbers are part of the protocol.
const (
	Targets Kind = iota
	RuleGroups
	kinds
)

// reportQuery requests a report.
type reportQuery struct {
	Bases [kinds][listsPerShare]uint64 `json:",omitzero"`  // the digests of the lists that the leader has
	Costs bool                         `json:",omitempty"` // the report must have the current costs
}

// report is the state of a node, and the changes of its lists.
type report struct {
	nodeState
	Deltas [kinds][listsPerShare]*delta `json:",omitzero"`  // nil if a list equals its base
	Nodes  uint64                       `json:",omitempty"` // the digest of the last grant.Nodes that it received
	// Capacity is the memory for units in bytes, or 0 if it is unknown.
	Capacity [kinds]int64 `json:",omitzero"`
}

// nodeState is the part of a report that does not describe units.
type nodeState struct {
	Token          uint64        // identifies the report
	Leaving        bool          `json:",omitempty"` // it is shutting down
	Unsynchronized bool          `json:",omitempty"` // its offers may be incomplete; see Discovery.Synchronized
	Starting       bool          `json:",omitempty"` // see Discovery.Starting
	Time           int64         // Cluster.Now in Unix milliseconds
	LeaseAge       time.Duration // the time since its lease was renewed
}

func equalSources(a, b topology.Source) bool {
	return a.Incomplete == b.Incomplete && slices.Equal(a.Units, b.Units)
}

// grant changes the units of a node, and renews its lease from the time of its latest report. A grant
// that was delayed therefore cannot extend the lease.
type grant struct {
	Token uint64 // of that report
	// Nodes may have units or their state. It is nil if the receiver has the same names.
	Nodes []string `json:",omitempty"`
	// Time is the time of the fastest clock of all nodes in Unix milliseconds, or 0. No previous owner of the
	// units in Start has used a later timestamp.
	Time  int64
	Stop  [kinds][]uint64          `json:",omitzero"`
	Start [kinds]map[uint64]uint64 `json:",omitzero"` // versions by ID
	// Planning is set while a plan is in progress, so the grant may not reflect the report.
	Planning bool `json:",omitempty"`
}

// setMove sets Stop and Start.
func (g *grant) setMove(m move) {
	for kind := range kinds {
		for _, e := range m.stop[kind] {
			g.Stop[kind] = append(g.Stop[kind], e.key)
		}
		if len(m.start[kind]) > 0 {
			g.Start[kind] = make(map[uint64]uint64, len(m.start[kind]))
		}
		for _, e := range m.start[kind] {
			g.Start[kind][e.key] = e.value
		}
	}
}

// digestOfNames returns the value of report.Nodes for a list of nodes. It is never 0.
func digestOfNames(names []string) uint64 { return xxhash.Sum64String(strings.Join(names, "\x00")) | 1 }

type ownerQuery struct {
	Kind    Kind
	ID      uint64
	Offered bool // the sender still has the unit
}
