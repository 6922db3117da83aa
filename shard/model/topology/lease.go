package topology

import "context"

// Kind is a kind of work. Each has its own Lease, which only one component may use.
type Kind int

// The kinds of work.
const (
	Targets    Kind = iota // scrape targets
	RuleGroups             // groups of recording and alerting rules
)

// Grants reports which work a node may do. The methods may be called concurrently, and do not block.
type Grants interface {
	// Grant returns 0 unless this node may run a unit of work. It returns a different number after each interruption, during
	// which another node may have run the unit.
	Grant(unit uint64) uint64
	// Changed receives a value after the result of Grant may have changed. Only one goroutine may receive from it.
	Changed() <-chan struct{}
}

// Lease is a node's share of one kind of work. The work consists of units, whose IDs are the same on all nodes. Each node
// offers the units that it could run, and runs those that are granted to it.
//
// Two nodes can briefly have a grant for the same unit, because that does less harm than a gap. Fence and Confirm keep
// them from contradicting each other.
//
// The methods may be called concurrently, and only those with a context may block. The caller must not modify a map or a
// slice after passing it.
type Lease interface {
	// Offer replaces the units that this node can run. versions has a digest of each unit's configuration, and a unit
	// whose version changes loses its grant. sources can be nil, and a unit can belong to any number of them.
	Offer(versions map[uint64]uint64, sources map[uint64]Source)
	Grants
	// Epoch returns 0 while this node has no contact with the leader that grants the units, so that possibly no node runs
	// them. Otherwise, it returns a different number after each loss of contact.
	Epoch() uint64
	// Fence returns the time in Unix milliseconds up to which earlier owners of a unit may have written samples, and whether
	// the unit certainly has no later owner. A grant can outlast that certainty.
	Fence(unit uint64) (after int64, exclusive bool)
	// Confirm asks the leader whether this node may store the results of a unit, or record that they are absent: either
	// the node still has that grant, or the unit no longer exists. It does not rely on the local clock.
	Confirm(ctx context.Context, unit, grant uint64) (bool, error)

	// SetCosts replaces the measured costs of the running units, by which they are balanced. They must be finite.
	SetCosts(costs map[uint64]float64)
	// SetMemory replaces the memory that each measured unit needs, and the memory for all of them, in bytes.
	SetMemory(sizes map[uint64]int64, capacity int64)
	// SetUnreachable replaces the units that this node cannot connect to, although other nodes can.
	SetUnreachable(units []uint64)

	// AskPeers sends a request to the other nodes that may have units. It returns the bodies of the successful responses,
	// and the names of the nodes that failed. Use it through httpjson.Call.
	AskPeers(ctx context.Context, path, query string) (bodies [][]byte, failed []string)
	// AskWitnesses is AskPeers for a few nodes that are chosen at random.
	AskWitnesses(ctx context.Context, path, query string) (bodies [][]byte, failed []string)
}

// Source is a part of discovery that can fail without affecting the others, such as the job of one team. Its ID is the same
// on all nodes.
type Source struct {
	Units      []uint64 // the offered units that it has discovered, sorted
	Incomplete bool     // it has not synchronized on this node
}
