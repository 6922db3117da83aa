// Package assign assigns scrape targets, rule groups and alert subscriptions to the nodes of a cluster.
//
// The work consists of units. A unit has an ID, which is the same on all nodes, and a version, which is a
// digest of its configuration. Each node offers the units that it could run (member.go). The leader of
// the metadata group collects the offers in rounds (coordinator.go, peer.go), elects the units that run (election.go),
// chooses an owner for each by measured cost (plan.go, balance.go), and grants the units to their owners. Hashing would
// need no coordinator, but it balances neither a few large targets nor a few dozen groups, and it assigns work to nodes
// that lack its configuration.
//
// Reports and grants contain only changes (list.go, delta.go, FORMAT.md). Plans run in the background (planner.go), and
// the rounds meanwhile renew the leases according to the previous decision (decision.go).
//
// Memory is a constraint, and everything else is a preference. A unit runs on the most preferred nodes that offer it
// and have memory for it (limits.go). Those are the nodes with the most common version, and then the healthiest ones. A
// node that is shutting down, or cannot reach a unit, gets it only if there is no other node.
//
// A node whose discovery has not synchronized is no evidence that a unit is gone. If only a Source has not, this
// applies to the units that other nodes have from that source.
//
// Nothing is stored: a new leader continues with the units that the nodes report as running.
//
// Grants expire with a node's lease. The lease outlasts an election, and is longer than the time after
// which the leader replaces a node, because a short overlap does less harm than a gap. An owner must
// therefore call Work.Confirm before it stores a scrape or records that something is absent. Work.Fence orders
// the samples of successive owners, whose clocks can differ.
//
// Alert subscriptions are not divided into units: the leader runs all of them (leaderwork.go).
//
// All methods are safe for concurrent use. Maps that are passed to them must not be modified afterwards.
package assign
