package cluster

import "github.com/strandline-db/strandline/cluster/internal/raftlog"

// tap is, in tests, between the groups of a node and what they write and apply, so that
// what happened can be done again without Raft.
type tap interface {
	raftlog.Observer
	// machine may wrap a group's machine.
	machine(group uint64, m machine) machine
}
